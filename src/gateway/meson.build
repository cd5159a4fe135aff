# What needs no loop and no server: the simulator drives the router without them.
gateway_pure = files(
    'answers.c',
    'cycles.c',
    'meter.c',
    'outcome.c',
    'rates.c',
    'router.c',
    'strict.c',
    'throttle.c',
    'fast/fast_beats.c',
    'fast/fast_cleanup.c',
    'fast/fast_holds.c',
    'fast/fast_locks.c',
    'fast/fast_marks.c',
    'fast/fast_quotas.c',
    'fast/fast_releases.c',
    'fast/fast_renewals.c',
    'fast/fast_resumes.c',
    'fast/fast_rounds.c',
    'fast/fast_sessions.c',
    'fast/fast_undos.c',
)
gateway_pure_lib = static_library('fencelock-gateway-pure', gateway_pure,
    include_directories: src_inc,
    dependencies: [node_dep, core_dep, base_dep, proto_dep])
gateway_pure_dep = declare_dependency(
    link_with: gateway_pure_lib,
    include_directories: src_inc,
    dependencies: [node_dep, core_dep, base_dep, proto_dep])

grpc_descriptors = custom_target('descriptor-grpc',
    output: 'grpc.descriptor',
    depend_files: files('../rpc/services/health.proto', '../rpc/services/reflection.proto',
        '../rpc/services/reflection_alpha.proto'),
    command: [protoc, '--proto_path=' + meson.project_source_root() / 'src', '--descriptor_set_out=@OUTPUT@',
        '--include_imports', 'rpc/services/health.proto', 'rpc/services/reflection_alpha.proto'])
descriptors = custom_target('descriptors',
    input: [proto_descriptors, grpc_descriptors],
    output: 'descriptors.c',
    command: [files('embed'), '@INPUT@'],
    capture: true)
gateway_served = files(
    'audit.c',
    'caller.c',
    'calls.c',
    'client_meter.c',
    'fast_link.c',
    'fast_orders.c',
    'fast_queries.c',
    'fast_servers.c',
    'fast_tokens.c',
    'gateway.c',
    'give_up.c',
    'identity.c',
    'loss_list.c',
    'other_tier.c',
    'own_files.c',
    'placement.c',
    'redis_setting.c',
    'rules.c',
    'stream.c',
    'survey.c',
    'unary.c',
    'verdict.c',
    'watch.c',
)
gateway_lib = static_library('fencelock-gateway', [gateway_served, descriptors],
    include_directories: src_inc,
    dependencies: [gateway_pure_dep, access_dep, rpc_dep, fast_dep, openssl])
gateway_dep = declare_dependency(
    link_with: gateway_lib,
    include_directories: src_inc,
    dependencies: [gateway_pure_dep, access_dep, rpc_dep, fast_dep, openssl])
