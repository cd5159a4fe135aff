engine_sources = files(
    'engine.c',
    'engine_appends.c',
    'engine_election.c',
    'engine_log.c',
    'engine_messages.c',
    'message.c',
)
# What joins them, without I/O of its own; the simulator drives it too.
member_sources = files(
    'effect_log.c',
    'fitness.c',
    'formation.c',
    'gossip.c',
    'lag.c',
    'member.c',
    'member_health.c',
    'member_list.c',
    'member_peers.c',
    'member_snapshots.c',
    'member_standing.c',
    'membership.c',
    'stored_state.c',
)
driver_sources = files(
    'driver.c',
    'memory.c',
    'transfer.c',
    'transport.c',
)
raft_lib = static_library('fencelock-raft', [engine_sources, member_sources, driver_sources],
    include_directories: src_inc,
    dependencies: [store_dep, node_dep, net_dep, proto_dep, raft],
    pic: true)
raft_dep = declare_dependency(
    link_with: raft_lib,
    include_directories: src_inc,
    dependencies: [store_dep, node_dep, net_dep, proto_dep, raft])
