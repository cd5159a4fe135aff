python_package = custom_target('python-package',
    output: 'package',
    input: fencelock_bundle,
    depend_files: files('README.md', 'pyproject.toml', 'fencelock/__init__.py', 'fencelock/_arguments.py',
        'fencelock/_call.py', 'fencelock/_client.py', 'fencelock/_connection.py', 'fencelock/_decorator.py',
        'fencelock/_election.py', 'fencelock/_errors.py', 'fencelock/_exit.py', 'fencelock/_hold.py',
        'fencelock/_interruption.py', 'fencelock/_fence.py', 'fencelock/_fence_django.py',
        'fencelock/_fence_drivers.py', 'fencelock/_fence_sqlalchemy.py', 'fencelock/_fenced.py',
        'fencelock/_listeners.py', 'fencelock/_lock.py', 'fencelock/_native.py', 'fencelock/_schedulers.py',
        'fencelock/_users.py', 'fencelock/_values.py', 'fencelock/_waiting.py', 'fencelock/_watch.py',
        'fencelock/_origin.py', 'fencelock/_records.py', 'fencelock/dynamodb.py', 'fencelock/mongodb.py', 'fencelock/s3.py',
        'fencelock/aio.py', 'fencelock/postgresql.py', 'fencelock/pytest_plugin.py', 'fencelock/testing.py'),
    command: [files('build'), '@INPUT@', '@OUTPUT@', licences])
packages += python_package
