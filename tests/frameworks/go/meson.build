# The package on current frameworks.
foreach name, arguments : {
    'transactions': [files('transactions.py')],
    'failover': [files('failing_over.py')],
    'sql': [files('paying.py'), 'Sql', 'Sqlx'],
    'pgx': [files('paying.py'), 'Pgx', 'PgxClaim'],
    'gorm': [files('paying.py'), 'Gorm'],
    'gocron': [files('scheduling.py'), 'Task'],
    'gocron_locker': [files('scheduling.py'), 'Locker'],
    'gocron_elector': [files('scheduling.py'), 'Elector'],
}
    test('frameworks_go_' + name, python,
        args: arguments,
        env: rig_environment,
        depends: [frameworks_programs, name == 'transactions' ? go_package : []],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach
