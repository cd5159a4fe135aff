# The seeded bugs of the packages. Those of the C code are built in ../meson.build, and the kits' are in ../fence/mutants.py.
test('package_bugs_fit', python, args: [files('packages.py'), '--fit'], suite: 'lint')
test('package_bugs', python,
    args: files('packages.py'),
    env: rig_environment,
    depends: [fencelock_tool, fencelockd, python_installed, node_installed, fenced_go, java_player, frameworks_programs],
    suite: ['bugs', 'long'], timeout: 3600)
