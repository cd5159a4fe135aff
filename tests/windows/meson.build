test('wine', python,
    args: files('packages.py'),
    env: rig_environment,
    depends: [fencelock_tool, fencelockd, fencelock_lib],
    suite: ['windows', 'long'], protocol: 'exitcode', timeout: 1800)
