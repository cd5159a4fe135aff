# The logic, without I/O: tested with a fake clock.
fast_pure = files(
    'faults.c',
    'prefix_list.c',
    'shards.c',
    'tier.c',
    'tier_check.c',
    'tier_conns.c',
    'tier_holds.c',
    'tier_queues.c',
    'tier_replies.c',
    'tier_routes.c',
    'tier_strict.c',
)
fast_scripts = custom_target('fast-scripts',
    input: ['lua/common.lua', 'lua/acquire.lua', 'lua/renew.lua', 'lua/release.lua', 'lua/look.lua', 'lua/guard.lua'],
    output: 'scripts_data.c',
    command: [files('embed'), '@INPUT@'],
    capture: true)
fast_lib = static_library('fencelock-fast', fast_pure, fast_scripts, files(
    'batches.c',
    'config.c',
    'discovery.c',
    'endpoint.c',
    'fast.c',
    'io.c',
    'keys.c',
    'listing.c',
    'password.c',
    'redis.c',
    'response.c',
    'scripts.c',
    'sentinel.c',
    'slots.c',
    'url.c',
),
    include_directories: src_inc,
    dependencies: [net_dep, base_dep, hiredis],
    pic: true)
fast_dep = declare_dependency(
    link_with: fast_lib,
    include_directories: src_inc,
    dependencies: [net_dep, base_dep, hiredis])
