python_needs = [python_installed, fencelock_tool, fencelockd]
python_cases = ['-m', 'unittest', 'discover', '-v', '-s', meson.current_source_dir()]
cases_environment = python_environment + {'PYTHONPATH': python_installed.full_path() + ':' + meson.current_source_dir()}
test('client_python', python,
    args: python_cases,
    env: cases_environment, depends: python_needs,
    suite: 'clients', protocol: 'exitcode', timeout: 600)
test('layouts_python', python,
    args: [layouts_py, '/usr/bin/python3', files('layouts.py')],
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
# 3.14.2 ends differently from its neighbours: it never drops the arguments of atexit functions.
foreach version, package : {'3.9': 'python=3.9', '3.14.2': 'python=3.14.2', '3.15': 'python=3.15',
    '3.14t': 'python-freethreading=3.14'}
    test('client_python_' + version, find_program('sh'),
        args: ['-ec', 'bin=$("$0" @0@); TEST_PYTHON=$bin/python3 exec "$@"'.format(package),
            files('../../../scripts/conda-env'), python.full_path(), python_cases],
        env: cases_environment + {'PYTHON_CONTEXT_AWARE_WARNINGS': '0'}, # the tests catch the warnings of other threads
        depends: python_needs,
        suite: ['clients', 'long'], protocol: 'exitcode', timeout: 900)
endforeach
foreach pair : [['nuitka', '3.10'], ['nuitka', '3.13'], ['cython', '3.13']]
    test('_'.join(pair), python,
        args: [files('compiled.py'), pair],
        env: cases_environment, depends: python_needs,
        suite: ['clients', 'long'], protocol: 'exitcode', timeout: 900)
endforeach
