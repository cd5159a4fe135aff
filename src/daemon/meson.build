daemon_lib = static_library('fencelock-daemon', files(
    'audit_log.c',
    'certificates.c',
    'cluster_probe.c',
    'notify.c',
    'offline.c',
    'options.c',
    'process.c',
    'reload.c',
    'settings.c',
),
    include_directories: src_inc,
    dependencies: [convert_dep, raft_dep, gateway_dep, http_dep, inih])
daemon_dep = declare_dependency(
    link_with: daemon_lib,
    include_directories: src_inc,
    dependencies: [convert_dep, raft_dep, gateway_dep, http_dep, inih])
