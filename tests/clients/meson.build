layouts_py = files('conformance/layouts.py')
# The packages as their users install them.
python_installed = custom_target('python-installed',
    output: 'python-installed',
    input: python_package,
    command: [python, '-m', 'pip', 'install', '--quiet', '--no-index', '--find-links', '@INPUT@',
        '--upgrade', '--target', '@OUTPUT@', 'fencelock'])
python_environment = rig_environment + {'PYTHONPATH': python_installed.full_path()}
subdir('python')
subdir('go')
go_installed = custom_target('go-installed',
    output: 'go-installed',
    input: go_package,
    depends: go_pure, # fills Go's cache: concurrent builds would each compile the standard library
    depfile: 'go-installed.d',
    command: [files('go/build'), '@INPUT@', '@OUTPUT@'])
test('client_go', find_program('env'),
    args: go_installed.full_path() / 'tests',
    env: rig_environment,
    depends: [go_installed, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300)
test('page_go', python,
    args: [files('go/page.py'), go_installed.full_path()],
    env: rig_environment,
    depends: [go_installed, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300)
subdir('node')
subdir('java')
c_interpreter = executable('interpreter', 'conformance/interpreter.c', dependencies: fencelock_dep)
test('throw_away_node', python,
    args: files('throw_away_node.py'),
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300)
test('client_identity', python,
    args: files('../cluster/client/identity.py'),
    env: python_environment,
    depends: [python_installed, fencelock_tool, fencelockd],
    suite: 'cluster', protocol: 'exitcode', timeout: 600)
# For conformance/README.md: the command, its environment, and what it needs.
interpreters = {
    'python': [[python.full_path(), files('python/interpreter.py'), 'threads'], python_environment, [python_installed]],
    'asyncio': [[python.full_path(), files('python/interpreter.py'), 'asyncio'], python_environment, [python_installed]],
    'go': [[go_installed.full_path() / 'interpreter'], rig_environment, [go_installed]],
    'c': [[c_interpreter.full_path()], rig_environment + {'SIGNAL_SAFE_PROGRESS': '1', 'NO_LEAD': '1'}, [c_interpreter]],
    'node': [['node', '--expose-gc', files('node/interpreter.js')], node_environment, [node_installed]],
    'java': [java_interpreter, rig_environment, [java_tests]],
}
foreach language, interpreter : interpreters
    test('conformance_' + language, python,
        args: [files('conformance/scenarios.py'), interpreter[0]],
        env: interpreter[1],
        depends: [interpreter[2], fencelock_tool, fencelockd, odd_host],
        suite: 'clients', protocol: 'exitcode', timeout: 600)
    if language not in ['c', 'asyncio']
        test('running_node_' + language, python,
            args: [files('conformance/running_node.py'), interpreter[0]],
            env: interpreter[1],
            depends: [interpreter[2], fencelockd],
            suite: ['clients', 'long'], protocol: 'exitcode', timeout: 300)
        test('clean_tests_' + language, python,
            args: [files('conformance/clean_tests.py'), interpreter[0]],
            env: interpreter[1],
            depends: [interpreter[2], fencelock_tool, fencelockd],
            suite: 'clients', protocol: 'exitcode', timeout: 300)
    endif
endforeach
test('ignored_stop', python,
    args: files('conformance/ignored_stop.py'),
    env: rig_environment,
    depends: [python_installed, node_installed, java_tests, fencelock_tool, fencelockd],
    suite: ['clients', 'long'], protocol: 'exitcode', timeout: 600)
foreach name : ['settings', 'frozen', 'stalls', 'routine', 'rotation']
    test(name + '_c', python,
        args: [files('conformance' / name + '.py'), c_interpreter.full_path()],
        env: rig_environment,
        depends: [c_interpreter, fencelock_tool, fencelockd],
        suite: ['clients', 'long'], protocol: 'exitcode', timeout: 600)
endforeach
test('slow_files_c', python,
    args: [files('conformance/slow_files.py'), c_interpreter.full_path()],
    env: rig_environment,
    depends: [c_interpreter, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 600)
if not is_macos
    test('suspended_c', python,
        args: [files('conformance/suspended.py'), c_interpreter.full_path()],
        env: rig_environment,
        depends: [shared_module('suspended', 'conformance/suspended.c'), c_interpreter, fencelock_tool, fencelockd],
        suite: 'clients', protocol: 'exitcode', timeout: 300)
    test('stalled_renewal', python,
        args: [files('conformance/stalled_renewal.py'),
            executable('stalled_renewal', 'conformance/stalled_renewal.c', dependencies: fencelock_dep)],
        env: rig_environment,
        depends: [fencelock_tool, fencelockd],
        suite: 'clients', protocol: 'exitcode', timeout: 300)
endif
foreach name : ['lost_zone', 'lost_neighbours']
    test(name, python,
        args: [files('../cluster/client' / name + '.py'), c_interpreter.full_path(), go_pure.full_path() / 'interpreter'],
        env: rig_environment,
        depends: [c_interpreter, go_pure, netbox, fencelock_tool, fencelockd],
        suite: ['clients', 'long'], protocol: 'exitcode', timeout: 900,
        is_parallel: false) # with the default TTL, they count what a shortage of CPU costs, too
endforeach
test('outdated_table_c', python,
    args: [files('conformance/outdated.py'), c_interpreter.full_path()],
    env: rig_environment,
    depends: [c_interpreter, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 600)
test('trusted_servers', python,
    args: [files('conformance/trust.py'), c_interpreter.full_path(), go_pure.full_path() / 'interpreter'],
    env: rig_environment,
    depends: [c_interpreter, go_pure, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300)
