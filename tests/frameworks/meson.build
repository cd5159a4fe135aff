# The suite `frameworks`: the packages and their pages on current releases (README.md).
skewed_clock = shared_module('skewed-clock', 'skewed_clock.c')
frameworks_programs = [fencelock_tool, fencelockd, skewed_clock]

test('frameworks_cron', python,
    args: files('cron.py'),
    env: rig_environment,
    depends: frameworks_programs,
    suite: ['frameworks', 'long'], timeout: 900)

foreach section, package : {'Python': python_installed, 'FastAPI': python_installed, 'Node': node_installed, 'Go': go_pure,
    'Java': java_package, 'Spring': java_package, 'Pm2': node_installed}
    test('leader_' + section.to_lower(), python,
        args: [files('leaders.py'), section],
        env: rig_environment,
        depends: [package, frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach

test('mappers_node_go_and_java', python,
    args: files('mappers/recipes.py'),
    env: rig_environment + {'DYNALITE': dynalite.full_path(), 'PYTHONPATH': python_installed.full_path()},
    depends: [python_installed, dynalite],
    suite: ['frameworks', 'long'], timeout: 900)

subdir('applications')
subdir('go')
subdir('java')
subdir('migrations')
subdir('moving')
subdir('node')
subdir('python')
subdir('read_replica')
