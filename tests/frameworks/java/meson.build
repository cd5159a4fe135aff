# The package on current frameworks. The folders boot3, boot4 and kotlin pin their versions.
java_frameworks = {
    'java_projects': [files('projects.py')],
    'java_jta': [files('with_jta.py')],
    'java_jpa_function': [files('jpa_function.py')],
    'java_cached_state': [files('cached_state.py')],
    'java_scheduled': [files('scheduling.py'), 'Scheduled'],
    'java_shedlock': [files('scheduling.py'), 'ShedLock'],
    'java_adapters': [files('adapters.py')],
    'java_entities': [files('entities.py'), 'boot4'],
    'java_entities_enhanced': [files('entities.py'), 'boot4', 'enhanced'],
    'java_first_steps': [files('first_steps.py')],
    'java_h2': [files('on_h2.py')],
    'java_failover': [files('failing_over.py')],
    'java_payments': [files('paying.py')],
    'java_locked_postgresql': [files('locking.py'), 'postgresql'],
    'java_locked_mariadb': [files('locking.py'), 'mariadb'],
    'java_startup': [files('starting.py'), 'boot4'],
    'java_tomcat': [files('redeploying.py')],
    'fenced_java_drivers': [files('transactions.py'), 'fenced'],
    'claim_java': [files('transactions.py'), 'claim'],
    'claim_java_mysql': [files('transactions.py'), 'claim'],
    'round_trips_java_drivers': [files('transactions.py'), 'trips'],
    # For the long-term release, only the code that depends on the internals of Hibernate 6 and on Spring Retry.
    'java_entities_boot3': [files('entities.py'), 'boot3'],
    'java_startup_boot3': [files('starting.py'), 'boot3'],
}
foreach name, arguments : java_frameworks
    test(name, python,
        args: arguments,
        env: rig_environment + (name.endswith('_mysql') ? {'MYSQL_SERVER': 'mysql', 'ONLY': '_mysql.'} : {}),
        depends: [java_package, frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach
