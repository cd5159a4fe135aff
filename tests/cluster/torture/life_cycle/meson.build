players = [python_installed, node_installed,
    custom_target('java-player',
        output: 'java-player',
        input: 'players/Player.java',
        depends: java_package,
        command: ['sh', '-ec', 'rm -rf "$2"; javac -J-XX:TieredStopAtLevel=1 -cp "$1" -d "$2" "$0"', '@INPUT@', java_jars,
            '@OUTPUT@'])]
foreach name, module : {'go': go_package.full_path(), 'go-pure': meson.project_source_root() / 'clients/go'}
    players += custom_target(name + '-player',
        output: name + '-player',
        input: 'players/player.go',
        depends: go_installed, # fills Go's cache, and changes with the package
        command: [files('players/build-go'), module, '@INPUT@', '@OUTPUT@'])
endforeach
test('forged_stories', python,
    args: files('judge_test.py'),
    env: rig_environment,
    suite: ['cluster', 'tooling'], timeout: 300)
foreach name, arguments : {'life_cycle': ['--first', '1', '--programs', '12'], 'life_cycle_long': ['--programs', '200']}
    test(name, python,
        args: [files('exercise.py'), arguments],
        env: rig_environment,
        depends: [players, fencelock_tool, fencelockd],
        suite: name == 'life_cycle' ? 'clients' : ['clients', 'long'], timeout: 1800)
endforeach
