# The client in pure Go, from the sources that `go get` downloads. The package changes whenever they do.
go_pure = custom_target('go-pure',
    output: 'go-pure',
    depends: go_package,
    depfile: 'go-pure.d',
    command: [files('build'), meson.project_source_root() / 'clients/go', '@OUTPUT@'])
test('conformance_go_pure', python,
    args: [files('../conformance/scenarios.py'), go_pure.full_path() / 'interpreter'],
    env: rig_environment + {'GATEWAY_ONLY': '1'},
    depends: [go_pure, fencelock_tool, fencelockd, odd_host],
    suite: 'clients', protocol: 'exitcode', timeout: 600)
test('outdated_table_go_pure', python,
    args: [files('../conformance/outdated.py'), go_pure.full_path() / 'interpreter'],
    env: rig_environment,
    depends: [go_pure, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 600)
test('suspend_go_pure', python,
    args: [files('suspend.py'), go_pure.full_path() / 'interpreter'],
    env: rig_environment,
    depends: [go_pure, fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300)
foreach name : ['settings', 'frozen', 'stalls', 'routine', 'rotation', 'slow_files']
    test(name + '_go_pure', python,
        args: [files('../conformance' / name + '.py'), go_pure.full_path() / 'interpreter'],
        env: rig_environment + {'PURE_GO': '1', 'GATEWAY_ONLY': '1'},
        depends: [go_pure, fencelock_tool, fencelockd],
        suite: ['clients', 'long'], protocol: 'exitcode', timeout: 600)
endforeach
test('go_pure', find_program('pure'),
    args: [go_package.full_path(), meson.current_build_dir() / 'race'],
    env: rig_environment,
    depends: [go_package, netbox, fencelock_tool, fencelockd],
    suite: ['clients', 'long'], protocol: 'exitcode', timeout: 1800)
# All tests of the module, with the examples of `go doc`.
test('client_go_pure', find_program('env'),
    args: ['-C', meson.project_source_root() / 'clients/go', 'go', 'test', '-count=1', '-vet=off', './...'],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'clients', protocol: 'exitcode', timeout: 300)
