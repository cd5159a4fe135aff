node_sources = files(
    'batch.c',
    'calls.c',
    'feature.c',
    'history.c',
    'links.c',
    'liveness.c',
    'lost_calls.c',
    'message.c',
    'meter.c',
    'node.c',
    'page.c',
    'placement.c',
    'quotas.c',
    'reads.c',
    'replies.c',
    'requests.c',
    'rounds.c',
    'watch.c',
    'wire.c',
)
node_lib = static_library('fencelock-node', node_sources,
    include_directories: src_inc,
    dependencies: [core_dep, proto_dep],
    pic: true)
node_dep = declare_dependency(
    link_with: node_lib,
    include_directories: src_inc,
    dependencies: [core_dep, proto_dep])
