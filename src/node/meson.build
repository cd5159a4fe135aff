node_sources = files(
    'batch.c',
    'details.c',
    'handlers.c',
    'history.c',
    'holds.c',
    'links.c',
    'liveness.c',
    'lost_calls.c',
    'meter.c',
    'node.c',
    'pace.c',
    'placement.c',
    'quotas.c',
    'reads.c',
    'replies.c',
    'requests.c',
    'rounds.c',
    'tenure.c',
    'watch.c',
)
node_lib = static_library('fencelock-node', node_sources,
    include_directories: src_inc,
    dependencies: [protocol_dep],
    pic: true)
node_dep = declare_dependency(
    link_with: node_lib,
    include_directories: src_inc,
    dependencies: [protocol_dep])
