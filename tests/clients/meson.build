layouts_py = files('conformance/layouts.py')
# The packages as their users install them.
python_installed = custom_target('python-installed',
    output: 'python-installed',
    input: python_package,
    command: [find_program('/usr/bin/python3'), '-m', 'pip', 'install', '--quiet', '--no-index', '--find-links', '@INPUT@',
        '--upgrade', '--target', '@OUTPUT@', 'fencelock'])
python_environment = {'PYTHONPATH': python_installed.full_path(), 'FENCELOCK_BIN': meson.project_build_root() / 'bin'}
subdir('python')
go_installed = custom_target('go-installed',
    output: 'go-installed',
    input: go_package,
    depend_files: files('go/client_test.go', 'go/cause_test.go', 'go/interpreter.go'),
    command: [files('go/build'), '@INPUT@', '@OUTPUT@'])
test('client_go', find_program('env'),
    args: go_installed.full_path() / 'tests',
    env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
    depends: [go_installed, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300, priority: 20)
subdir('go')
test('page_go', system_python,
    args: [files('go/page.py'), go_installed.full_path()],
    env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
    depends: [go_installed, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300, priority: 20)
subdir('node')
subdir('java')
c_interpreter = executable('interpreter', 'conformance/interpreter.c', dependencies: fencelock_dep)
tool_environment = {'FENCELOCK_BIN': meson.project_build_root() / 'bin'}
test('throw_away_node', system_python,
    args: files('throw_away_node.py'),
    env: tool_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300)
test('identity', system_python,
    args: files('../cluster/identity.py'),
    env: python_environment,
    depends: [python_installed, fencelock_tool, fencelockd],
    suite: 'cluster', protocol: 'exitcode', timeout: 600, priority: 40)
# For conformance/README.md: the command, its environment, and what it needs.
interpreters = {
    'python': [['/usr/bin/python3', files('python/interpreter.py'), 'threads'], python_environment, [python_installed]],
    'asyncio': [['/usr/bin/python3', files('python/interpreter.py'), 'asyncio'], python_environment, [python_installed]],
    'go': [[go_installed.full_path() / 'interpreter'], tool_environment, [go_installed]],
    'c': [[c_interpreter.full_path()], tool_environment, [c_interpreter]],
    'node': [['node', '--expose-gc', files('node/interpreter.js')], node_environment, [node_installed]],
    'java': [java_interpreter, tool_environment, [java_tests]],
}
foreach language, interpreter : interpreters
    test('conformance_' + language, system_python,
        args: [files('conformance/scenarios.py'), interpreter[0]],
        env: interpreter[1],
        depends: [interpreter[2], fencelock_tool, fencelockd],
        suite: 'clients', protocol: 'exitcode', timeout: 600, priority: 40)
endforeach
test('outdated_table_c', system_python,
    args: [files('conformance/outdated.py'), c_interpreter.full_path()],
    env: tool_environment,
    depends: [c_interpreter, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 600, priority: 20)
