# Very many sessions, waiters and locks on a real cluster (scripts/scale).
scale_load = executable('scale_load', 'load.c', 'load_expiry.c', 'load_flood.c', 'load_queue.c', 'probe.c', 'swarm.c',
    include_directories: src_inc,
    dependencies: [rpc_dep, net_dep, proto_dep, base_dep, threads])

# Small enough for every day. Nothing is measured: nobody who beats is lost, and whoever waits is served.
foreach scenario, size : {
    'sessions': ['--sessions', '1500', '--connections', '1200', '--seconds', '5', '--waiters', '1000'],
    'queue': ['--sessions', '50', '--waiters', '2000'],
    'session': ['--locks', '5000', '--ttl-ms', '10000'],
    'crowd': ['--sessions', '1000', '--connections', '50', '--healthy', '100', '--ttl-ms', '10000'],
}
    test('scale_' + scenario, find_program('/usr/bin/python3'),
        args: [meson.project_source_root() / 'scripts' / 'scale', scenario, size],
        env: {
            'FENCELOCK_BIN': meson.project_build_root() / 'bin',
            'FENCELOCK_SCALE_LOAD': scale_load.full_path(),
        },
        depends: [fencelock_tool, fencelockd, scale_load],
        suite: 'cluster', protocol: 'exitcode', timeout: 120, priority: 10)
endforeach

# Far too much, and a fight for one name. Nothing is measured: no lock is lost, and it serves everybody again. The TTL is long,
# so that a busy machine ends no lease.
foreach scenario, size : {
    'flood': ['--times', '3', '--seconds', '1', '--rounds', '1', '--holders', '3', '--ttl', '1m'],
    'hot': ['--seconds', '1', '--holders', '3', '--ttl', '1m'],
}
    test('overload_' + scenario, find_program('/usr/bin/python3'),
        args: [meson.project_source_root() / 'scripts' / 'overload', scenario, size],
        env: {
            'FENCELOCK_BIN': meson.project_build_root() / 'bin',
            'FENCELOCK_SCALE_LOAD': scale_load.full_path(),
        },
        depends: [fencelock_tool, fencelockd, scale_load],
        suite: 'cluster', protocol: 'exitcode', timeout: 120, priority: 20)
endforeach

# `make bench` in small. Nothing is measured: its generator fails if a request fails or a lock is lost.
test('bench_scenarios', find_program(meson.project_source_root() / 'bench' / 'run'),
    args: ['--seconds', '0.2', '--rounds', '1', '--instances', '20', '--held', '2000'],
    env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
    depends: [fencelock_tool, fencelockd, fencelock_lib, bench_programs],
    suite: ['cluster', 'long'], timeout: 600)
