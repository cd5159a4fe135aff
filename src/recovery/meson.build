recovery_sources = files(
    'commands.c',
    'confirmation.c',
    'convert.c',
    'init.c',
    'old_cluster.c',
    'old_directory.c',
    'old_files.c',
    'old_log.c',
    'old_state.c',
    'piped.c',
    'probe.c',
    'restore.c',
    'restore_state.c',
    'succession.c',
    'survivor.c',
    'target.c',
)
recovery_lib = static_library('fencelock-recovery', recovery_sources,
    include_directories: src_inc,
    dependencies: [raft_dep, rpc_client_dep],
    pic: true)
recovery_dep = declare_dependency(
    link_with: recovery_lib,
    include_directories: src_inc,
    dependencies: [raft_dep, rpc_client_dep])
