rpc_pure = files('failover.c', 'keepalive.c')
# The part that libfencelock contains.
rpc_client_lib = static_library('fencelock-rpc-client', rpc_pure, files(
    'channel.c',
    'channel_probe.c',
    'frame.c',
    'h2.c',
    'response.c',
    'status.c',
),
    include_directories: src_inc,
    dependencies: [net_dep, identity_dep, nghttp2],
    pic: true)
rpc_client_dep = declare_dependency(
    link_with: rpc_client_lib,
    include_directories: src_inc,
    dependencies: [net_dep, identity_dep, nghttp2])
if not with_programs
    subdir_done()
endif

rpc_lib = static_library('fencelock-rpc', files(
    'gzip.c',
    'health.c',
    'reflect.c',
    'server.c',
),
    dependencies: [rpc_client_dep, zlib])
rpc_dep = declare_dependency(
    link_with: rpc_lib,
    dependencies: [rpc_client_dep, zlib])
