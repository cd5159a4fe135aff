# What the eye would miss. Each lint also shows that it can fail.
foreach name : ['layers', 'client_order', 'purity', 'format', 'hosts', 'documentation', 'make_targets', 'versions', 'kits', 'new_files',
    'tested_versions', 'selected', 'public_options', 'risky_calls']
    test('lint_' + name, python,
        args: [files(name + '.py')],
        env: {
            'FENCELOCK_BUILD': meson.project_build_root(),
            'PYTHONDONTWRITEBYTECODE': '1',
        },
        depends: [identity_lib, placement_lib, core_lib, protocol_lib, node_lib, base_lib, net_lib, store_lib, raft_lib, rpc_lib, fast_lib,
            access_lib, rpc_client_lib, gateway_pure_lib, client_pure_lib, client_threads_lib, proto_lib] +
            (name == 'new_files' ? [node_api_headers] : []),
        suite: 'lint', timeout: 300)
endforeach
test('assertions', python,
    args: [files('assertions.py'), fencelock_sim, explore, model_property, unit_programs['node_stories'],
        unit_programs['client_session'], '--', fencelockd, fencelock_tool, fencelock_lib],
    suite: ['sim', 'tooling'])
