foreach name, arguments : {'dashboard': ['dashboard'], 'dashboard_users': ['users'], 'dashboard_teams': ['teams'],
        'dashboard_production': ['teams', '--production'], 'deadlock_warnings': ['deadlocks'], 'outage_drill': ['drill']}
    test(name, files('run'),
        args: arguments,
        env: rig_environment,
        depends: [fencelock_tool, fencelockd, diskbox],
        suite: ['browser', 'long'], protocol: 'exitcode', timeout: 900)
endforeach
test('site', files('run'),
    args: ['site'],
    env: rig_environment,
    suite: ['browser', 'long'], protocol: 'exitcode', timeout: 1200)
