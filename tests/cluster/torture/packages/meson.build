# What interpreters.py starts, and then the torture's random programs.
tortured_packages = [c_interpreter, python_installed, node_installed, java_tests, go_installed, go_pure, players]
test('forged_beliefs', python,
    args: files('beliefs_test.py'),
    env: rig_environment,
    suite: ['cluster', 'tooling'], timeout: 300)
test('nemesis_packages', python,
    args: [files('../../../torture'), '--packages', '--seconds', '60'],
    env: rig_environment,
    depends: [tortured_packages, fencelock_tool, fencelockd, netbox, load],
    suite: ['cluster', 'long'], timeout: 900)
test('hand_overs', python,
    args: files('hand_overs.py'),
    env: rig_environment,
    depends: [tortured_packages, fencelock_tool, fencelockd, netbox, bench_programs],
    # On a starved machine, the TLS handshakes after a kill take longer than a new leader waits.
    is_parallel: false,
    suite: ['cluster', 'long'], timeout: 900)
