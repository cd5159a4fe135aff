# Other processors, kernels, compilers and distributions (docs/operations/install.md).

old_kernel = executable('old_kernel', 'old_kernel.c')
other_root = shared_module('other_root', 'other_root.c')
both_programs = [fencelock_tool, fencelockd]
# By name: more suites, and what it needs.
foreach name, needs : {
    'other_machines': [['install'], [both_programs, old_kernel, other_root, unit_programs['base_process']]],
    'dependencies': [['tooling'], []],
    'toolchains': [['tooling'], []],
    'apt_sources': [['tooling'], []],
    'image_context': [['tooling'], []],
    'package_contents': [[], packages],
    'arm64_build': [['long'], []],
    'arm64_emulated': [['long'], both_programs],
    'oldest_clang': [['long'], both_programs],
    'macos_sources': [['long'], []],
    'new_openssl': [['long'], []],
    'setuptools_build': [['tooling'], []],
    'publishing': [['long'], packages],
    'workflow': [['long'], []],
    'from_git': [['long'], both_programs],
    'subprojects': [['long'], both_programs],
    'without_backports': [['long'], []],
    'without_root': [['long'], both_programs],
}
    test(name, python,
        args: files(name + '.py'),
        env: rig_environment,
        depends: needs[1],
        suite: ['platforms'] + needs[0], protocol: 'exitcode', timeout: 'long' in needs[0] ? 900 : 160)
endforeach
test('no_services', python,
    args: files('no_services.py'),
    env: rig_environment + {'PYTHONPATH': meson.project_source_root() / 'tests/cluster/cli'},
    depends: both_programs,
    suite: ['platforms', 'long'], protocol: 'exitcode', timeout: 1200)
