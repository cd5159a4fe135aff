# The package on current frameworks: the commands for each release of Python.
python_player = files('../../fence/transactions/python/player.py')
python_play = files('../../fence/transactions/play.py')
on_each_python = {
    'fenced': [python.full_path(), python_play, 'fenced', 'python', 'python', python_player],
    'claim': [python.full_path(), python_play, 'claim', 'python', 'python', python_player],
    'hosts': ['python', '-m', 'unittest', '-v', 'test_page', 'hosts.Hosts.test_fastapi', 'hosts.Hosts.test_celery',
        'hosts.Hosts.test_a_decorated_view_that_streams_from_a_generator_is_refused'],
    'failover': [python.full_path(), files('failing_over.py')],
    'routers': ['python', files('../../fence/transactions/python/routers.py')],
    'pay_django': [python.full_path(), files('paying.py'), 'Django'],
    'pay_sqlalchemy': [python.full_path(), files('paying.py'), 'Alchemy'],
}
on_latest_python = {
    'pay_psycopg': [python.full_path(), files('paying.py'), 'Psycopg'],
    'pay_django_job': [python.full_path(), files('paying.py'), 'DjangoJob'],
    'pay_asyncio': [python.full_path(), files('paying.py'), 'AsyncAlchemy'],
    'apscheduler': [python.full_path(), files('scheduling.py'), 'APScheduler'],
    'celery': [python.full_path(), files('scheduling.py'), 'CeleryBeat', 'KilledCeleryWorker'],
    'tools': ['python', files('tools.py')],
}
on_crossed = {'claim': on_each_python['claim']}
foreach release, programs : {'3.11': on_each_python, '3.15': on_each_python + on_latest_python,
    '3.11-crossed': on_crossed, '3.15-crossed': on_crossed}
    foreach name, command : programs
        test('_'.join('python', release, name), python,
            args: [files('environment.py'), release, command],
            env: cases_environment, depends: [python_installed, frameworks_programs],
            suite: ['frameworks', 'long'], protocol: 'exitcode', timeout: 900)
    endforeach
endforeach
