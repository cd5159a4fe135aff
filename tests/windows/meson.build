test('wine', python,
    args: files('packages.py'),
    env: rig_environment,
    depends: [fencelock_tool, fencelockd, fencelock_lib, odd_host],
    suite: ['windows', 'long'], protocol: 'exitcode', timeout: 1800)
