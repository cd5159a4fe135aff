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
)
gateway_pure_lib = static_library('fencelock-gateway-pure', gateway_pure,
    include_directories: src_inc,
    dependencies: [node_dep, core_dep, base_dep, proto_dep])
gateway_pure_dep = declare_dependency(
    link_with: gateway_pure_lib,
    include_directories: src_inc,
    dependencies: [node_dep, core_dep, base_dep, proto_dep])

grpc_protos = '/usr/share/grpc-proto'
if not import('fs').is_dir(grpc_protos)
    error('grpc-proto is missing: run scripts/install-deps')
endif
grpc_descriptors = custom_target('descriptor-grpc',
    output: 'grpc.descriptor',
    command: [protoc, '--proto_path=' + grpc_protos, '--descriptor_set_out=@OUTPUT@', 'grpc/health/v1/health.proto',
        'grpc/reflection/v1/reflection.proto', 'grpc/reflection/v1alpha/reflection.proto'])
descriptors = custom_target('descriptors',
    input: [proto_descriptors, grpc_descriptors],
    output: 'descriptors.c',
    command: [files('embed'), '@INPUT@'],
    capture: true)
# What the simulator drives too.
gateway_callers = files(
    'aliases.c',
    'audit.c',
    'caller.c',
    'calls.c',
    'credentials.c',
    'gateway.c',
    'identity.c',
    'placement.c',
    'rules.c',
    'rules_file.c',
    'stream.c',
    'unary.c',
    'watch.c',
)
gateway_served = gateway_callers + files('fast_link.c')
gateway_lib = static_library('fencelock-gateway', [gateway_served, descriptors],
    include_directories: src_inc,
    dependencies: [gateway_pure_dep, rpc_dep, fast_dep, openssl])
gateway_dep = declare_dependency(
    link_with: gateway_lib,
    include_directories: src_inc,
    dependencies: [gateway_pure_dep, rpc_dep, fast_dep, openssl])
