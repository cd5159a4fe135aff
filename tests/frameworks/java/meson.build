# The package on current frameworks. The folders boot3, boot4 and kotlin pin their versions.
java_frameworks = {
    'java_projects': [files('projects.py')],
    'java_jta': [files('with_jta.py')],
    'java_jpa_function': [files('jpa_function.py')],
    'java_cached_state': [files('cached_state.py')],
    'java_scheduled': [files('scheduling.py'), 'Scheduled'],
    'java_shedlock': [files('scheduling.py'), 'ShedLock'],
    'round_trips_java_boot4': [files('transactions.py'), 'boot4', 'trips'],
    'claim_java_mysql': [files('transactions.py'), 'boot3', 'claim'],
}
foreach boot : ['boot3', 'boot4']
    java_frameworks += {
        'java_adapters_' + boot: [files('adapters.py'), boot],
        'java_adapters_' + boot + '_crossed': [files('adapters.py'), boot, 'crossed'],
        'java_entities_' + boot: [files('entities.py'), boot],
        'java_entities_' + boot + '_enhanced': [files('entities.py'), boot, 'enhanced'],
        'java_first_steps_' + boot: [files('first_steps.py'), boot],
        'java_h2_' + boot: [files('on_h2.py'), boot],
        'java_failover_' + boot: [files('failing_over.py'), boot],
        'java_payments_' + boot: [files('paying.py'), boot],
        'fenced_java_' + boot: [files('transactions.py'), boot, 'fenced'],
        'claim_java_' + boot: [files('transactions.py'), boot, 'claim'],
    }
    foreach store : ['postgresql', 'mariadb']
        java_frameworks += {'_'.join('java_locked', boot, store): [files('locking.py'), boot, store]}
    endforeach
    java_frameworks += {'java_startup_' + boot: [files('starting.py'), boot]}
endforeach
foreach name, arguments : java_frameworks
    test(name, python,
        args: arguments,
        env: rig_environment + (name.endswith('_mysql') ? {'MYSQL_SERVER': 'mysql', 'ONLY': '_mysql.'} : {}),
        depends: [java_package, frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach
