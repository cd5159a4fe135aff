# Whole processes. First the programs that the tests run beside the tool and the daemon.

# A command that does not want to end.
hard_to_kill = executable('hard_to_kill', 'cli/hard_to_kill.c')

# Lets processes die while `fencelock run` walks their tree.
slow_walk = shared_module('slow_walk', 'cli/slow_walk.c', override_options: 'b_sanitize=none')

# Stands in for a network file system that fails.
failing_fstat = shared_module('failing_fstat', 'cli/failing_fstat.c', override_options: 'b_sanitize=none')

# Stands in for a limit on the number of processes.
failing_fork = shared_module('failing_fork', 'cli/failing_fork.c', override_options: 'b_sanitize=none')

# Programs that do to libfencelock what applications do.
host_process = executable('host_process', 'client/host_process.c',
    export_dynamic: true,
    dependencies: [fencelock_dep, openssl, threads])
plugin_host = executable('plugin_host', 'client/plugin_host.c',
    include_directories: public_inc,
    export_dynamic: true,
    dependencies: threads)
sdk_threads = executable('sdk_threads', 'client/sdk_threads.c',
    include_directories: src_inc,
    dependencies: [fencelock_static_dep, base_dep, threads])

# The daemon with the seeded bugs of core, node, gateway and store (FENCELOCK_BUG=NAME).
daemon_bugs = executable('fencelockd_bugs', '../../src/daemon/main.c', 'torture/bug_switch.c',
    include_directories: src_inc,
    objects: [
        core_bugs_lib.extract_all_objects(recursive: false),
        node_bugs_lib.extract_all_objects(recursive: false),
        gateway_bugs_lib.extract_all_objects(recursive: false),
        store_bugs_lib.extract_all_objects(recursive: false),
    ],
    dependencies: [daemon_dep, bugs_dep],
    build_by_default: false)

# The daemon with the value of the next release in the place of core/level.c.
fencelockd_next = executable('fencelockd-next', '../../src/daemon/main.c', 'raft/next_level.c',
    include_directories: src_inc,
    dependencies: daemon_dep)

# Networks that part, in namespaces; clients whose history is checked; and a file system whose disk fails.
netbox = executable('netbox', 'torture/netbox.c',
    include_directories: src_inc,
    dependencies: base_dep)
load = executable('load', 'torture/load.c',
    include_directories: src_inc,
    link_args: '-Wl,--wrap=fl_client_now_ms',
    dependencies: [fencelock_static_dep, base_dep, threads])
diskbox = executable('diskbox', 'store/diskbox.c', '../crash/mem_disk.c',
    include_directories: src_inc,
    dependencies: [base_dep, threads, fuse])

# Makes a node's disk slow, or hang.
slow_disk = shared_module('slow_disk', 'raft/slow_disk.c', override_options: 'b_sanitize=none')

# Takes IPv6 from a node, moves its clock, or kills its child.
odd_host = shared_module('odd_host', 'daemon/odd_host.c', override_options: 'b_sanitize=none')

# Makes one file of a node hang.
hung_file = shared_module('hung_file', 'daemon/hung_file.c', override_options: 'b_sanitize=none')

# Holds one lock, and does nothing else.
plain_holder = executable('plain_holder', 'daemon/plain_holder.c', dependencies: fencelock_dep)

# FOLDER/NAME.py: its seconds, and what else it needs.
cluster_tests = {
    'cli/cli_cluster': [20, failing_fork],
    'cli/cli_kinds': [10],
    'cli/cli_run': [20],
    'cli/cli_under': [45],
    'cli/causes': [15],
    'cli/completion': [5],
    'cli/containment': [25, [hard_to_kill, slow_walk]],
    'cli/endless_waits': [8],
    'cli/help_texts': [2],
    'cli/keeper_files': [10, failing_fstat],
    'cli/oncall': [15],
    'cli/stalled_output': [20],
    'cli/systemd': [15],
    'cli/terminal': [15],
    'cli/timers': [1],
    'cli/top': [10],
    'client/host_processes': [30, [fencelock_lib, host_process, plugin_host]],
    'daemon/busy_clients': [15],
    'daemon/hand_over': [45, bench_programs],
    'daemon/handshake_queues': [10],
    'daemon/logs': [5],
    'daemon/odd_hosts': [3, odd_host],
    'daemon/option_effects': [20],
    'daemon/pauses': [5],
    'daemon/settings': [40],
    'daemon/time_limits': [5, odd_host],
    'daemon/typed_input': [20],
    'gateway/features': [5],
    'gateway/kinds': [5],
    'gateway/large_answers': [10],
    'gateway/pool_sizes': [5],
    'gateway/proxy_answers': [15],
    'gateway/release_by_token': [10],
    'gateway/stock_clients': [5],
    'gateway/withdrawals': [25, netbox],
    'http/acquire_latency': [15],
    'http/http_api': [15],
    'http/json_mapping': [5],
    'manual/examples': [20, [payout_worker, example_programs['catalog'], example_programs['leader'], example_programs['permits']]],
    'manual/pipelines': [30],
    'manual/run_recipes': [15],
    'manual/tutorial': [15],
    'placement/half_moved': [15],
    'placement/many_teams': [10],
    'placement/moves': [30, load],
    'placement/lost_in_clusters': [15],
    'placement/several_clusters': [15],
    'raft/faults': [110],
    'raft/membership': [30],
    'raft/overtaken_orders': [5],
    'raft/partitions': [90, [netbox, daemon_bugs]],
    'raft/peer_lists': [40],
    'raft/removal': [45],
    'raft/slow_disks': [40, slow_disk],
    'raft/slow_peer': [20],
    'raft/upgrade': [5, fencelockd_next],
    'raft/zones': [20],
    'recovery/backup': [35],
    'recovery/confirmation': [120],
    'recovery/damaged_logs': [15],
    'recovery/disasters': [35],
    'recovery/operations': [60],
    'recovery/scheduled_backups': [5, diskbox],
    'security/changed_cas': [30, odd_host],
    'security/connection_limits': [12],
    'security/interrupted_orders': [5],
    'security/open_connections': [70, bench_programs],
    'security/old_rules': [10],
    'security/other_team': [15],
    'security/plain_text': [5],
    'security/revocation': [40],
    'security/rights': [20],
    'security/secrecy': [5],
    'security/secured': [25],
    'security/shut_out': [25],
    'security/tls': [25],
    'security/tls_ports': [3],
    'security/web_pages': [2],
    'security/written_files': [8],
    'store/disk': [20],
    'store/disk_faults': [70, diskbox],
    'store/spare_voters': [25, diskbox],
    'store/torture': [10],
}
# With their own malloc, which a sanitizer would have, too.
if get_option('b_sanitize') == 'none'
    memory = executable('memory', 'client/memory.c',
        include_directories: public_inc,
        c_args: '-fno-builtin',
        dependencies: [fencelock_static_dep, uv, threads])
    count_blocks = shared_module('count_blocks', 'daemon/count_blocks.c', c_args: '-fno-builtin', dependencies: threads)
    cycles = executable('cycles', 'client/cycles.c', dependencies: [fencelock_dep, threads])
    cluster_tests += {
        'client/library_leaks': [5, [count_blocks, cycles]],
        'client/memory': [5, memory],
        'daemon/leaks': [40, count_blocks],
    }
endif
foreach path, spec : cluster_tests
    test(fs.name(path), python,
        args: files(path + '.py'),
        env: rig_environment,
        depends: [fencelock_tool, fencelockd, spec.get(1, [])],
        suite: 'cluster', timeout: 300 + 5 * spec[0], priority: spec[0])
endforeach

# In these, many TLS handshakes or thousands of kills must be over before a lease ends.
need_idle_machine = ['certificate_rotation', 'endings_of_crowds', 'small_servers']
need_idle_machine += 'neighbours_long' # its crowds must be fast enough to reach their rates
need_idle_machine += 'drain_warnings' # it must connect within a quarter of a second

# With a command of their own: that command, its seconds, what else it needs, and more suites.
foreach name, spec : {
    'history': [files('torture/history_test.py'), 1, [], 'tooling'],
    'forged_histories': [[files('torture/forged_test.py'), 'Judge'], 1, [], 'tooling'],
    'forged_histories_porcupine': [[files('torture/forged_test.py'), 'Porcupine'], 10, [], 'long'],
    'placement_procedures': [[files('placement/placement_procedures.py'), 'Procedures'], 80, [], []],
    'placement_procedures_long': [files('placement/placement_procedures.py'), 300, [], 'long'],
    'busy_moves': [[files('placement/busy_moves.py'), 'Sets', 'Stayed', 'Edits', 'Signals', 'Refusals'], 15, [], []],
    'interrupted_replacements': [[files('placement/busy_moves.py'), 'Replacements'], 30, [], 'long'],
    'neighbours': [[files('placement/neighbours.py'), 'QueryRate', 'HotLock'], 10, [], []],
    'neighbours_long': [[files('placement/neighbours.py'), 'BusyQueryRate', 'WaitingSets', 'Bystander'], 90, [], 'long'],
    'gateway_fast_tier': [files('gateway/fast_tier.py'), 10, [], []],
    'floods': [files('gateway/floods.py'), 40, bench_programs, 'long'],
    'daemon_threads': [files('daemon/daemon_threads.py'), 90, [], 'long'],
    'small_servers': [files('daemon/small_servers.py'), 300, bench_programs, 'long'],
    'planned_changes': [[files('gateway/planned_changes.py'), '-k', 'test_stop', '-k', 'test_removal'], 45, [], []],
    'planned_changes_long': [[files('gateway/planned_changes.py'), 'PlannedChanges', 'Waiters'], 240, [], 'long'],
    'drain_warnings': [[files('gateway/planned_changes.py'), 'Warnings'], 25, [], 'long'],
    'ageing': [[files('../age'), '--steps', '25'], 120, fencelock_lib, 'long'],
    'proxies': [files('gateway/proxies.py'), 120, [], 'long'],
    'disk_plan': [files('store/disk_plan.py'), 120, daemon_bugs, 'long'],
    'memory_limits': [[files('store/memory_plan.py'), 'Limits'], 3, [], []],
    'memory_plan': [[files('store/memory_plan.py'), 'BusyNode', 'LargeState'], 120, [], 'long'],
    'file_systems': [files('store/file_systems.py'), 60, [], 'long'],
    'bad_blocks': [files('store/bad_blocks.py'), 30, [], 'long'],
    'quiet_connections': [files('gateway/quiet_connections.py'), 45, [], 'long'],
    'grpcurl': [files('gateway/grpcurl.py'), 60, [], 'long'],
    'other_languages': [files('manual/other_languages.py'), 200, fencelock_lib, 'long'],
    'damaged_links': [[files('cli/sick_nodes.py'), 'Damage'], 5, [], []],
    'sick_nodes': [[files('cli/sick_nodes.py'), 'Alerts'], 40, [], 'long'],
    'stalled_logs': [[files('daemon/stalled_logs.py'), 'Exits'], 6, [], []],
    'overflowing_logs': [[files('daemon/stalled_logs.py'), 'Overflows'], 10, [], 'long'],
    'lost_locks': [[files('daemon/lost_locks.py'), 'Listing', 'Files', 'Access'], 5, [], []],
    'lost_locks_damage': [[files('daemon/lost_locks.py'), 'Damage'], 20, hung_file, 'long'],
    'loss_causes': [[files('daemon/loss_causes.py'), 'FrozenMajority'], 150, plain_holder, 'long'],
    'loss_causes_partition': [[files('daemon/loss_causes.py'), 'PartitionBehindGateway'], 180, [plain_holder, netbox], 'long'],
    'booted_units': [files('cli/booted_units.py'), 240, [], 'long'],
    'endings': [[files('cli/endings.py'), 'Stops', 'Leave', 'Zombies'], 15, slow_walk, []],
    'endings_of_crowds': [[files('cli/endings.py'), 'Crowds'], 30, slow_walk, 'long'],
    'from_flock': [files('cli/from_flock.py'), 15, [], 'long'],
    'cron_stalls': [files('cli/cron_stalls.py'), 80, [], 'long'],
    'run_rounds': [[files('cli/run_rounds.py'), '--rounds', '20'], 10, hard_to_kill, []],
    'run_rounds_long': [[files('cli/run_rounds.py'), '--rounds', '500'], 60, hard_to_kill, 'long'],
    'sick_voters': [files('raft/sick_voters.py'), 60, slow_disk, 'long'],
    'stale_names': [files('raft/stale_names.py'), 60, [], 'long'],
    'slow_disks_long': [[files('raft/slow_disks.py'), '--runs', '20'], 150, slow_disk, 'long'],
    'nemesis': [[files('../torture'), '--seconds', '20', '--seed', '1'], 40, [netbox, load], []],
    'nemesis_long': [[files('../torture'), '--porcupine', '--seconds', '120'], 140, [netbox, load], 'long'],
    'certificate_rotation': [[files('../certificate-rotation'), '--seconds', '24', '--valid', '30', '--sessions', '50'],
        35, load, 'long'],
}
    test(name, python,
        args: spec[0],
        env: rig_environment,
        depends: [fencelock_tool, fencelockd, spec[2]],
        suite: ['cluster', spec[3]], timeout: 300 + 5 * spec[1], priority: spec[1],
        is_parallel: name not in need_idle_machine)
endforeach

test('bench_stalls', bench_run, args: ['--brief', '--against=none', 'stalls', 'restart', 'jobs'],
    env: rig_environment, depends: [fencelock_tool, fencelockd, fencelock_lib, bench_programs, netbox],
    suite: ['cluster', 'long'], timeout: 600)

foreach name, seconds : {'clusters': 10, 'regions': 20}
    test(name, python,
        args: files('client' / name + '.py'),
        env: rig_environment + {
            'LD_LIBRARY_PATH': meson.project_build_root() / 'src' / 'client',
            'PYTHONPATH': meson.project_source_root() / 'clients' / 'python',
        },
        depends: [fencelock_tool, fencelockd, fencelock_lib],
        suite: 'cluster', timeout: 300, priority: seconds)
endforeach

# libfencelock's threads, for 10 s. tests/sdk-soak runs them for long.
test('sdk_threads', python,
    args: [files('../sdk-soak'), '--seconds', '10', '--threads', '64'],
    env: rig_environment + {'FENCELOCK_SDK_THREADS': sdk_threads.full_path()},
    depends: [fencelock_tool, fencelockd, sdk_threads],
    suite: ['cluster', 'long'], timeout: 300, priority: 15)

test('container_node', python,
    args: files('manual/container_node.py'),
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'cluster', protocol: 'exitcode', timeout: 120, priority: 10)
