# Whole processes. cli_run needs the tool alone, against a server in Python that misbehaves on request.
python = find_program('/usr/bin/python3')
foreach name, seconds : {
    'cli_run': 20,
    'cli_cluster': 20,
    'cli_kinds': 10,
    'http_api': 15,
    'oncall': 15,
    'revocation': 40,
    'rights': 20,
    'secured': 10,
    'settings': 10,
    'fast_tier': 10,
    'large_answers': 10,
    'several_clusters': 15,
    'proxy_answers': 15,
    'stock_clients': 5,
    'typed_input': 20,
    'many_teams': 10,
    'zones': 20,
}
    test(name, python,
        args: [files(name + '.py')],
        env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
        depends: [fencelock_tool, fencelockd],
        suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: seconds)
endforeach

test('proxies', python,
    args: [files('proxies.py')],
    env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
    depends: [fencelock_tool, fencelockd],
    suite: ['cluster', 'long'], protocol: 'exitcode', timeout: 900, priority: 120)

test('grpcurl', python,
    args: [files('grpcurl.py')],
    env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
    depends: [fencelock_tool, fencelockd],
    suite: ['cluster', 'long'], protocol: 'exitcode', timeout: 600)

test('floods', python,
    args: [files('floods.py')],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCK_SCALE_LOAD': scale_load.full_path(),
    },
    depends: [fencelock_tool, fencelockd, scale_load],
    suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: 40)

# `fencelock run` and commands that do not want to end.
hard_to_kill = executable('hard_to_kill', 'hard_to_kill.c')
foreach name, spec : {
    'containment': ['containment.py', [], 'cluster', 25],
    'systemd': ['systemd.py', [], 'cluster', 15],
    'terminal': ['terminal.py', [], 'cluster', 15],
    'run_rounds': ['run_rounds.py', ['--rounds', '20'], 'cluster', 10],
    'run_rounds_long': ['run_rounds.py', ['--rounds', '500'], ['cluster', 'long'], 60],
}
    test(name, python,
        args: [files(spec[0]), spec[1]],
        env: {
            'FENCELOCK_BIN': meson.project_build_root() / 'bin',
            'FENCELOCK_HARD_TO_KILL': hard_to_kill.full_path(),
        },
        depends: [fencelock_tool, fencelockd, hard_to_kill],
        suite: spec[2], protocol: 'exitcode', timeout: 600, priority: spec[3])
endforeach

test('examples', python,
    args: [files('examples.py')],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCK_EXAMPLES': meson.project_build_root() / 'examples',
    },
    depends: [fencelock_tool, fencelockd, payout_worker, example_programs['catalog'], example_programs['leader'],
        example_programs['permits']],
    suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: 20)

test('tls', python,
    args: [files('tls.py')],
    env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
    depends: [fencelock_tool, fencelockd],
    suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: 25)

# Its own malloc, which a sanitizer would have, too.
if get_option('b_sanitize') == 'none'
    memory = executable('memory', 'memory.c',
        include_directories: public_inc,
        c_args: '-fno-builtin',
        dependencies: [fencelock_static_dep, uv, threads])
    test('memory', python,
        args: [files('memory.py')],
        env: {
            'FENCELOCK_BIN': meson.project_build_root() / 'bin',
            'FENCELOCK_MEMORY': memory.full_path(),
        },
        depends: [fencelock_tool, fencelockd, memory],
        suite: 'cluster', protocol: 'exitcode', timeout: 300)
endif

# Programs that do to libfencelock what applications do.
host_process = executable('host_process', 'host_process.c',
    export_dynamic: true,
    dependencies: [fencelock_dep, openssl, threads])
plugin_host = executable('plugin_host', 'plugin_host.c',
    include_directories: public_inc,
    export_dynamic: true,
    dependencies: threads)
test('host_processes', python,
    args: [files('host_processes.py')],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCK_HOST_PROCESS': host_process.full_path(),
        'FENCELOCK_PLUGIN_HOST': plugin_host.full_path(),
        'FENCELOCK_LIBRARY': fencelock_lib.full_path(),
    },
    depends: [fencelock_tool, fencelockd, fencelock_lib, host_process, plugin_host],
    suite: 'cluster', protocol: 'exitcode', timeout: 600, priority: 30)

foreach name, seconds : {'clusters': 10, 'regions': 20}
    test(name, python,
        args: [files(name + '.py')],
        env: {
            'FENCELOCK_BIN': meson.project_build_root() / 'bin',
            'LD_LIBRARY_PATH': meson.project_build_root() / 'src' / 'client',
            'PYTHONPATH': meson.project_source_root() / 'clients' / 'python',
        },
        depends: [fencelock_tool, fencelockd, fencelock_lib],
        suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: seconds)
endforeach

test('history', python,
    args: [files('history_test.py')],
    suite: 'cluster', protocol: 'exitcode', timeout: 120)

# The daemon with the seeded bugs of core, node and gateway (FENCELOCK_BUG=NAME).
daemon_bugs = executable('fencelockd_bugs', '../../src/daemon/main.c', 'bug_switch.c',
    include_directories: src_inc,
    objects: [
        core_bugs_lib.extract_all_objects(recursive: false),
        node_bugs_lib.extract_all_objects(recursive: false),
        gateway_bugs_lib.extract_all_objects(recursive: false),
    ],
    dependencies: [daemon_dep, bugs_dep],
    build_by_default: false)

# Faults: nodes that die or hang, nonsense on their ports; and networks that part, in namespaces.
netbox = executable('netbox', 'netbox.c',
    include_directories: src_inc,
    dependencies: base_dep)
load = executable('load', 'load.c',
    include_directories: src_inc,
    link_args: '-Wl,--wrap=fl_client_now_ms',
    dependencies: [fencelock_static_dep, base_dep, threads])
foreach name, seconds : {
    'faults': 110,
    'partitions': 90,
    'membership': 30,
    'backup': 35,
    'operations': 60,
    'placement_procedures': 300,
    'half_moved': 15,
    'standing': 120,
    'disk': 20,
    'slow_peer': 20,
    'torture': 10,
}
    test(name, python,
        args: [files(name + '.py')],
        env: {
            'FENCELOCK_BIN': meson.project_build_root() / 'bin',
            'FENCELOCK_NETBOX': netbox.full_path(),
            'FENCELOCK_DAEMON_BUGS': daemon_bugs.full_path(),
        },
        depends: [fencelock_tool, fencelockd, daemon_bugs, netbox],
        suite: 'cluster', protocol: 'exitcode', timeout: 900, priority: seconds)
endforeach

# Disks that fail: a file system of ours under each node.
diskbox = executable('diskbox', 'diskbox.c', '../crash/mem_disk.c',
    include_directories: src_inc,
    dependencies: [base_dep, threads, dependency('fuse3')])
test('disk_faults', python,
    args: [files('disk_faults.py')],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCK_DISKBOX': diskbox.full_path(),
    },
    depends: [fencelock_tool, fencelockd, diskbox],
    suite: 'cluster', protocol: 'exitcode', timeout: 600, priority: 70)

# libfencelock's threads. Here for 10 s and as this build is; scripts/sdk-soak for long, under ThreadSanitizer.
sdk_threads = executable('sdk_threads', 'sdk_threads.c',
    include_directories: src_inc,
    dependencies: [fencelock_static_dep, base_dep, threads])
test('sdk_threads', find_program('../../scripts/sdk-soak'),
    args: ['--seconds', '10', '--threads', '64'],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCK_SDK_THREADS': sdk_threads.full_path(),
    },
    depends: [fencelock_tool, fencelockd, sdk_threads],
    suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: 15)

# Faults of all kinds, chosen by a seed, and a checker for the history of all clients. scripts/torture for longer.
foreach name, spec : {
    'nemesis': [['--seconds', '20', '--seed', '1'], 'cluster'],
    'nemesis_long': [['--seconds', '120'], ['cluster', 'long']],
}
    test(name, find_program('../../scripts/torture'),
        args: spec[0],
        env: {
            'FENCELOCK_BIN': meson.project_build_root() / 'bin',
            'FENCELOCK_NETBOX': netbox.full_path(),
            'FENCELOCK_LOAD': load.full_path(),
        },
        depends: [fencelock_tool, fencelockd, netbox, load],
        suite: spec[1], protocol: 'exitcode', timeout: 300, priority: 40)
endforeach

test('moves', python,
    args: [files('moves.py')],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCK_LOAD': load.full_path(),
    },
    depends: [fencelock_tool, fencelockd, load],
    suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: 30)

# Certificates renewed under load, and their CA replaced. scripts/certificate-rotation for five minutes.
test('certificate_rotation', find_program('../../scripts/certificate-rotation'),
    args: ['--seconds', '24', '--valid', '30', '--sessions', '50'],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCK_LOAD': load.full_path(),
    },
    depends: [fencelock_tool, fencelockd, load],
    suite: 'cluster', protocol: 'exitcode', timeout: 300, priority: 35)

# Upgrades: the daemon with the value of the next release in the place of core/level.c.
fencelockd_next = executable('fencelockd-next', '../../src/daemon/main.c', 'next_level.c',
    include_directories: src_inc,
    dependencies: daemon_dep)
test('upgrade', python,
    args: [files('upgrade.py')],
    env: {
        'FENCELOCK_BIN': meson.project_build_root() / 'bin',
        'FENCELOCKD_NEXT': fencelockd_next.full_path(),
    },
    depends: [fencelock_tool, fencelockd, fencelockd_next],
    suite: 'cluster', protocol: 'exitcode', timeout: 300)

foreach name : ['completion', 'features', 'json_mapping', 'kinds']
    test(name, python,
        args: files(name + '.py'),
        env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
        depends: [fencelock_tool, fencelockd],
        suite: 'cluster', protocol: 'exitcode', timeout: 120, priority: 5)
endforeach
