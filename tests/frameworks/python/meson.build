# The package on current frameworks. tests/fence/transactions and tests/clients/python already run on those.
python_player = files('../../fence/transactions/python/player.py')
python_play = files('../../fence/transactions/play.py')
on_current = {
    'failover': [python.full_path(), files('failing_over.py')],
    'pay_django': [python.full_path(), files('paying.py'), 'Django'],
    'pay_sqlalchemy': [python.full_path(), files('paying.py'), 'Alchemy'],
    'pay_psycopg': [python.full_path(), files('paying.py'), 'Psycopg'],
    'pay_django_job': [python.full_path(), files('paying.py'), 'DjangoJob'],
    'pay_asyncio': [python.full_path(), files('paying.py'), 'AsyncAlchemy'],
    'apscheduler': [python.full_path(), files('scheduling.py'), 'APScheduler'],
    'celery': [python.full_path(), files('scheduling.py'), 'CeleryBeat', 'KilledCeleryWorker'],
    'tools': ['python', files('tools.py')],
}
fenced_cases = [python.full_path(), python_play, 'fenced', 'python', 'python', python_player]
on_older = {
    'older_django': ['env', 'ONLY=django', fenced_cases],
    'older_sqlalchemy': ['env', 'ONLY=sqlalchemy', fenced_cases],
}
foreach release, programs : {'current': on_current, 'older': on_older}
    foreach name, command : programs
        test('python_' + name, python,
            args: [files('environment.py'), release, command],
            env: cases_environment, depends: [python_installed, frameworks_programs],
            suite: ['frameworks', 'long'], protocol: 'exitcode', timeout: 900)
    endforeach
endforeach
