# The fenced transactions of each package: the same cases through every driver. tests/frameworks runs Java's.
fenced_go = custom_target('fenced-go',
    output: 'go-player',
    input: go_package,
    depends: go_pure, # fills Go's cache
    depend_files: files('go/drivers.go', 'go/habits.go', 'go/player.go', 'page.py', '../../../clients/go/README.md',
        '../../../docs/reference/go.md'),
    command: [files('go/build'), '@INPUT@', '@OUTPUT@'])

# The command, what it needs, and its suites.
players = {
    'python': [[python.full_path(), files('python/player.py')], [python_installed], ['fence']],
    'go': [[fenced_go.full_path()], [fenced_go], ['fence', 'long']],
}
foreach language, player : players
    test('fenced_' + language, python,
        args: [files('play.py'), 'fenced', language, player[0]],
        env: python_environment,
        depends: [player[1], fencelock_tool, fencelockd],
        suite: player[2], timeout: 300)
    test('claim_' + language, python,
        args: [files('play.py'), 'claim', language, player[0]],
        env: python_environment,
        depends: [player[1], fencelock_tool, fencelockd],
        suite: ['fence', 'long'], timeout: 300)
endforeach

# The claim of each package on plain drivers, which Debian or npm has. These tests find the claims' seeded bugs.
player_jars = java_jars
foreach jar : ['postgresql', 'mariadb-java-client', 'commons-logging', 'spring3-beans', 'spring3-core', 'spring3-jdbc',
    'spring3-transaction']
    player_jars += ':/usr/share/java/' + jar + '.jar'
endforeach
java_player = custom_target('java-player',
    output: 'java-player',
    input: 'java/Player.java',
    depends: java_package,
    command: [files('java/build'), player_jars, '@OUTPUT@'])
foreach language, player : players + {
    'node': [['node', files('node/player.js')], [node_installed]],
    'java': [['java', '-XX:TieredStopAtLevel=1', '-cp', java_player.full_path() + ':' + player_jars, 'Player'], [java_player]],
}
    test('plain_claim_' + language, python,
        args: [files('play.py'), 'plain', language, player[0]],
        env: python_environment + node_environment,
        depends: [player[1], fencelock_tool, fencelockd],
        suite: 'fence', timeout: 300)
    test('round_trips_' + language, python,
        args: [files('play.py'), 'trips', language, player[0]],
        env: python_environment + node_environment,
        depends: [player[1], fencelock_tool, fencelockd],
        suite: 'fence', timeout: 300)
    foreach pooler : ['pgpool', 'pgbouncer']
        test(pooler + '_' + language, python,
            args: [files('play.py'), pooler, language, player[0]],
            env: python_environment + node_environment,
            depends: [player[1], fencelock_tool, fencelockd],
            suite: ['fence', 'long'], timeout: 300)
    endforeach
    test('outdated_kits_' + language, python,
        args: [files('play.py'), 'outdated', language, player[0]],
        env: python_environment + node_environment + {'OUTDATED_KITS': '1'},
        depends: [player[1], fencelock_tool, fencelockd],
        suite: ['fence', 'long'], timeout: 300)
endforeach

# The other servers that speak MySQL's protocol.
foreach server, languages : {'mysql': ['python', 'go'], 'current_mariadb': ['python']}
    foreach language : languages
        foreach part : language == 'python' ? ['fenced', 'claim'] : ['claim']
            test('_'.join(part, language, server), python,
                args: [files('play.py'), part, language, players[language][0]],
                env: python_environment + {'MYSQL_SERVER': server, 'ONLY': '_mysql.'},
                depends: [players[language][1], fencelock_tool, fencelockd],
                suite: ['fence', 'long'], timeout: 900)
        endforeach
    endforeach
endforeach

payout_environment = python_environment + {
    'PYTHONPATH': python_installed.full_path() + ':' + meson.project_source_root() / 'examples',
}
test('payout', python,
    args: files('payout_steps.py'),
    env: payout_environment,
    depends: [python_installed, fencelock_tool, fencelockd],
    suite: 'fence', timeout: 300)

test('payout_keys', python,
    args: files('payout_keys.py'),
    env: payout_environment,
    depends: python_installed,
    suite: ['fence', 'long'], timeout: 300)

test('django_routers', python,
    args: files('python/routers.py'),
    env: python_environment,
    depends: python_installed,
    suite: 'fence', timeout: 120)

test('front_page', python,
    args: files('front_page.py'),
    env: python_environment,
    depends: [python_installed, fencelock_tool, fencelockd, settle],
    suite: 'fence', timeout: 120)

test('bank', python,
    args: files('bank.py'),
    env: python_environment,
    depends: [python_installed, fencelock_tool, fencelockd],
    suite: ['fence', 'long'], timeout: 900)
