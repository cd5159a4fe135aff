# One suite (suite.py) for every store, on its real server.
dynalite = custom_target('dynalite',
    output: 'dynalite',
    input: files('dynalite/package.json', 'dynalite/package-lock.json'),
    command: ['sh', '-ec', '''rm -rf "$0"; mkdir "$0"; cp "$@" "$0"; cd "$0"
        npm ci --prefer-offline --fetch-retries=5 --ignore-scripts --no-audit --no-fund --loglevel=error''', '@OUTPUT@', '@INPUT@'])
stores_environment = rig_environment + {
    'DYNALITE': dynalite.full_path(),
    'PYTHONPATH': meson.current_source_dir() + ':' + python_installed.full_path(),
}

test('stores', python,
    args: ['-m', 'unittest', '-v', 'command', 'store_sqlite', 'store_redis', 'store_postgresql.Kit', 'store_mysql.Kit',
        'postgresql_set_up', 'postgresql_loads', 'postgresql_guards', 'postgresql_checklist', 'without_kit.SQLite',
        'first_claims', 'snapshots.MariaDB', 'snapshots.OlderMariaDB', 'several_claims.PostgreSQL',
        'several_claims.MariaDB', 'several_claims.ForPackages', 'correct_programs.PostgreSQL',
        'correct_programs.MariaDB', 'published_files'],
    env: stores_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'fence', timeout: 600)

foreach name, cases : {
    'postgresql': ['store_postgresql.SetUps', 'postgresql_operations'],
    'current_postgresql': ['postgresql_current'],
    'mariadb': ['store_mysql.SetUps', 'store_mysql.DumpWithRoutines', 'store_mysql.Replica', 'mysql_loads.MariaDB'],
    'current_mariadb': ['store_mysql.CurrentMariaDB', 'several_claims.CurrentMariaDB',
        'correct_programs.CurrentMariaDB'],
    'slow_dumps': ['slow_dumps'],
    'galera': ['store_mysql.Galera'],
    'mysql': ['store_mysql.MySQL', 'snapshots.MySQL', 'store_mysql.MySQLCalls', 'several_claims.MySQL',
        'correct_programs.MySQL', 'mysql_loads.MySQL'],
    'group_replication': ['store_mysql.GroupReplication'],
    'released_packages': ['released_packages'],
    'without_kit': ['without_kit.PostgreSQL', 'without_kit.MariaDB', 'without_kit.MySQL'],
    's3': ['store_s3'],
    'mongodb': ['store_mongodb'],
    'dynamodb': ['store_dynamodb'],
    'outages': ['outages'],
}
    test('stores_' + name, python,
        args: ['-m', 'unittest', '-v', cases],
        env: stores_environment,
        depends: [fencelock_tool, fencelockd, python_installed, dynalite],
        suite: ['fence', 'long'], timeout: 1800)
endforeach

test('stores_mappers', python,
    args: ['-m', 'unittest', '-v', 'mappers'],
    env: stores_environment,
    depends: [python_installed, dynalite],
    suite: ['fence', 'long'], timeout: 1800)
