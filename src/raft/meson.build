store_sources = files(
    'disk.c',
    'entry.c',
    'store.c',
    'store_files.c',
    'store_format.c',
    'store_log.c',
    'store_snapshot.c',
)
engine_sources = files(
    'engine.c',
    'engine_log.c',
    'engine_messages.c',
    'message.c',
)
# What joins them, without I/O of its own; the simulator drives it too.
member_sources = files(
    'backup.c',
    'backups.c',
    'formation.c',
    'gossip.c',
    'member.c',
    'member_health.c',
    'member_list.c',
    'member_peers.c',
    'member_snapshots.c',
    'membership.c',
    'stored_state.c',
)
driver_sources = files(
    'disk_view.c',
    'driver.c',
    'memory.c',
    'restore.c',
    'restore_state.c',
    'survivor.c',
    'target.c',
    'transfer.c',
    'transport.c',
)
raft_lib = static_library('fencelock-raft', [store_sources, engine_sources, member_sources, driver_sources],
    include_directories: src_inc,
    dependencies: [node_dep, net_dep, proto_dep, raft],
    pic: true)
raft_dep = declare_dependency(
    link_with: raft_lib,
    include_directories: src_inc,
    dependencies: [node_dep, net_dep, proto_dep, raft])
