convert_lib = static_library('fencelock-convert', files(
    'convert.c',
    'old_cluster.c',
    'old_directory.c',
    'old_files.c',
    'old_log.c',
    'old_state.c',
    'probe.c',
),
    dependencies: raft_dep)
convert_dep = declare_dependency(link_with: convert_lib, dependencies: raft_dep)
