recovery_sources = files(
    'advice.c',
    'commands.c',
    'confirmation.c',
    'durability.c',
    'init.c',
    'piped.c',
    'probe.c',
    'restore.c',
    'restore_access.c',
    'restore_state.c',
    'succession.c',
    'survivor.c',
    'target.c',
    'convert/convert.c',
    'convert/old_cluster.c',
    'convert/old_directory.c',
    'convert/old_files.c',
    'convert/old_log.c',
    'convert/old_state.c',
)
recovery_lib = static_library('fencelock-recovery', recovery_sources,
    include_directories: src_inc,
    dependencies: [raft_dep, access_dep, rpc_client_dep],
    pic: true)
recovery_dep = declare_dependency(
    link_with: recovery_lib,
    include_directories: src_inc,
    dependencies: [raft_dep, access_dep, rpc_client_dep])
