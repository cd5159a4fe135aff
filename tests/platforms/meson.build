# Other processors, kernels, compilers and distributions (docs/operations/install.md).

old_kernel = executable('old_kernel', 'old_kernel.c')
other_root = shared_module('other_root', 'other_root.c')
both_programs = [fencelock_tool, fencelockd]
# By name: more suites, seconds, and what it needs.
foreach name, needs : {
    'other_machines': [['install'], 20, [both_programs, old_kernel, other_root, unit_programs['base_process']]],
    'dependencies': [['tooling'], 3, []],
    'image_context': [['tooling'], 5, []],
    'package_contents': [[], 1, packages],
    'arm64_build': [['long'], 30, []],
    'arm64_emulated': [['long'], 90, both_programs],
    'macos_sources': [['long'], 30, []],
    'new_gcc': [['long'], 30, both_programs],
    'new_openssl': [['long'], 60, []],
    'new_setuptools': [['long'], 20, []],
    'publishing': [['long'], 60, packages],
    'workflow': [['long'], 60, []],
    'from_git': [['long'], 120, both_programs],
    'subprojects': [['long'], 60, both_programs],
    'without_root': [['long'], 150, both_programs],
}
    test(name, python,
        args: files(name + '.py'),
        env: rig_environment,
        depends: needs[2],
        suite: ['platforms'] + needs[0], protocol: 'exitcode', timeout: 120 + 2 * needs[1], priority: needs[1])
endforeach
test('no_services', python,
    args: files('no_services.py'),
    env: rig_environment + {'PYTHONPATH': meson.project_source_root() / 'tests/cluster/cli'},
    depends: both_programs,
    suite: ['platforms', 'long'], protocol: 'exitcode', timeout: 1200, priority: 400)
