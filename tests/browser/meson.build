foreach name, program : {'dashboard': 'dashboard', 'dashboard_users': 'users', 'deadlock_warnings': 'deadlocks', 'outage_drill': 'drill'}
    test(name, files('run'),
        args: [program],
        env: rig_environment,
        depends: [fencelock_tool, fencelockd, diskbox],
        suite: ['browser', 'long'], protocol: 'exitcode', timeout: 900)
endforeach
test('site', files('run'),
    args: ['site'],
    env: rig_environment,
    suite: ['browser', 'long'], protocol: 'exitcode', timeout: 1200)
