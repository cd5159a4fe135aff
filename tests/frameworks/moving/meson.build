# docs/reference/coming-from.md, beside the libraries that it translates.
foreach name, each : {
    'redis_py': [[files('translations.py'), 'RedisPy'], python_installed],
    'redisson': [[files('translations.py'), 'Redisson'], java_package],
    'lock_registry': [[files('translations.py'), 'LockRegistry'], java_package],
    'redlock': [[files('translations.py'), 'Redlock'], node_installed],
    'uses': [files('uses.py'), python_installed],
    'rollout': [files('rollout.py'), python_installed],
}
    test('moving_' + name, python,
        args: each[0],
        env: node_environment + {'PYTHONPATH': python_installed.full_path()},
        depends: [each[1], fencelock_tool, fencelockd],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach
