daemon_lib = static_library('fencelock-daemon', files(
    'audit_log.c',
    'certificates.c',
    'changes.c',
    'exposure.c',
    'loss_files.c',
    'notify.c',
    'option_value.c',
    'options.c',
    'options_check.c',
    'options_help.c',
    'options_read.c',
    'outputs.c',
    'peer_list.c',
    'process.c',
    'reload.c',
    'settings.c',
),
    include_directories: src_inc,
    dependencies: [recovery_dep, raft_dep, gateway_dep, http_dep])
daemon_dep = declare_dependency(
    link_with: daemon_lib,
    include_directories: src_inc,
    dependencies: [recovery_dep, raft_dep, gateway_dep, http_dep])
