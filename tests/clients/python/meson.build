python_needs = [python_installed, fencelock_tool, fencelockd]
python_cases = ['-m', 'unittest', 'discover', '-v', '-s', meson.current_source_dir()]
cases_environment = python_environment + {'PYTHONPATH': python_installed.full_path() + ':' + meson.current_source_dir()}
test('client_python', python,
    args: python_cases,
    env: cases_environment, depends: python_needs,
    suite: 'clients', protocol: 'exitcode', timeout: 600)
test('layouts_python', python,
    args: [layouts_py, python.full_path(), files('layouts.py')],
    env: python_environment, depends: python_installed,
    suite: 'clients', protocol: 'exitcode', timeout: 120)
test('annotations_python', python,
    args: files('annotations.py'),
    env: python_environment, depends: python_installed,
    suite: ['clients', 'tooling'], protocol: 'exitcode', timeout: 300)
test('hosts_python', python,
    args: files('hosts.py'),
    env: cases_environment, depends: python_needs,
    suite: ['clients', 'long'], protocol: 'exitcode', timeout: 600)
# conda-forge has no free-threaded build of 3.15 yet.
test('client_python_free_threaded', find_program('sh'),
    args: ['-ec', 'bin=$("$0" python-freethreading=3.14); TEST_PYTHON=$bin/python3 exec "$@"',
        files('../../../scripts/conda-env'), python.full_path(), python_cases],
    env: cases_environment + {'PYTHON_CONTEXT_AWARE_WARNINGS': '0'}, # the tests catch the warnings of other threads
    depends: python_needs,
    suite: ['clients', 'long'], protocol: 'exitcode', timeout: 900)
foreach compiler : ['nuitka', 'cython']
    test(compiler, python,
        args: [files('compiled.py'), compiler],
        env: cases_environment, depends: python_needs,
        suite: ['clients', 'long'], protocol: 'exitcode', timeout: 900)
endforeach
