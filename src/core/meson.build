core_sources = files(
    'check.c',
    'claim.c',
    'command.c',
    'grant.c',
    'handle_set.c',
    'home.c',
    'level.c',
    'machine.c',
    'name.c',
    'order.c',
    'origin.c',
    'query.c',
    'rules.c',
    'session.c',
    'slab.c',
    'snapshot.c',
    'types.c',
    'usage.c',
)
core_lib = static_library('fencelock-core', core_sources,
    include_directories: src_inc,
    dependencies: [placement_dep, base_dep],
    pic: true)
core_dep = declare_dependency(
    link_with: core_lib,
    include_directories: src_inc,
    dependencies: [placement_dep, base_dep])
