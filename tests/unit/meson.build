# The linker puts a test's own allocator and clock in the library's place.
client_wraps = ['-Wl,--wrap=clock_gettime']
foreach name : ['malloc', 'calloc', 'realloc', 'free', 'strdup']
    client_wraps += '-Wl,--wrap=' + name
endforeach
client_wrapped = declare_dependency(link_args: client_wraps, compile_args: '-fno-builtin')
unit_args = [
    '-DAPI_DOCUMENTATION="@0@"'.format(meson.project_source_root() / 'docs' / 'reference' / 'api.md'),
    '-DGOLDEN_DIRECTORY="@0@"'.format(meson.project_source_root() / 'tests' / 'golden'),
]

# Programs of one noun each: the folder, which is named after the layer in src/; names; sources beside FOLDER/NAME.c;
# dependencies.
unit_tests = [
    ['base', ['base_assert', 'base_buf', 'base_containers', 'base_histogram', 'base_line_queue', 'base_process', 'base_str', 'base_value'], [], [base_dep]],
    ['base', ['base_stderr'], [], [base_dep, declare_dependency(link_args: '-Wl,--wrap=pthread_create')]],
    ['core', ['core_format', 'core_handle_set', 'core_machine', 'core_order', 'core_placement', 'core_types'], [], [core_dep]],
    ['placement', ['placement'], [], [placement_dep]],
    ['core', ['core_bounds'], ['../../bench/core_rig.c'], [core_dep]],
    ['protocol', ['node_message'], ['protocol/message_samples.c'], [protocol_dep]],
    ['node', ['node_answers', 'node_backups', 'node_first_entry', 'node_history', 'node_level', 'node_meter', 'node_pace', 'node_watch'], ['node/node_rig.c'], [node_dep]],
    ['node', ['node_tenure', 'record_week'], [], [node_dep]],
    ['net', ['net_budget', 'net_framed'], [], [net_dep, threads]],
    ['net', ['net_clocks'], ['../../src/client/link/clock.c'], [net_dep, threads, declare_dependency(link_args: '-Wl,--wrap=clock_gettime')]],
    ['net', ['net_conn'], ['net/stepped_loop.c'], [net_dep, threads, declare_dependency(link_args: '-Wl,--wrap=fl_boot_ms')]],
    ['net', ['net_dialer'], [], [net_dep, threads, declare_dependency(link_args: '-Wl,--wrap=fl_log_write')]],
    ['net', ['net_loop'], [], [net_dep, threads, declare_dependency(link_args: '-Wl,--wrap=uv_tcp_init')]],
    ['net', ['net_pem'], [], [net_dep, openssl, declare_dependency(link_args: '-Wl,--wrap=free')]],
    ['net', ['net_tls'], ['../../src/cli/ca_file.c', '../../src/cli/keys/certificate.c', '../../src/cli/sync.c'], [net_dep, openssl]],
    ['recovery', ['raft_backup'], [], [recovery_dep]],
    ['raft', ['raft_fitness', 'raft_gossip', 'raft_message'], [], [raft_dep]],
    ['store', ['raft_store', 'raft_store_golden', 'raft_store_turns'], [], [raft_dep]],
    ['raft', ['raft_driver', 'raft_identity'], ['raft/driver_rig.c'], [raft_dep, threads]],
    ['raft', ['raft_membership'], ['raft/engine_rig.c'], [raft_dep]],
    ['raft', ['raft_transfer'], [], [raft_dep, declare_dependency(link_args: ['-Wl,--wrap=fl_boot_ms',
        '-Wl,--wrap=fl_snapshot_writer_write,--wrap=fl_snapshot_writer_finish,--wrap=fl_snapshot_writer_abort'])]],
    ['raft', ['raft_memory'], ['../../src/raft/memory.c'], [base_dep, declare_dependency(link_args: '-Wl,--wrap=fopen,--wrap=fopen64,--wrap=mallinfo2')]],
    ['raft', ['raft_send_order'], [], [raft_dep, threads, declare_dependency(link_args: '-Wl,--wrap=uv_try_write')]],
    ['raft', ['raft_transport'], [], [raft_dep, threads]],
    ['rpc', ['rpc_calls', 'rpc_names'], [], [rpc_dep, threads]],
    ['rpc', ['rpc_frames'], ['net/stepped_loop.c'], [rpc_dep, threads, declare_dependency(link_args: '-Wl,--wrap=fl_boot_ms')]],
    ['gateway', ['gateway_cycles', 'gateway_outcome', 'gateway_router', 'gateway_strict', 'gateway_throttle'], [], [gateway_pure_dep]],
    ['gateway', ['gateway_files', 'gateway_losses', 'gateway_verdict'], [], [gateway_dep]],
    ['gateway', ['gateway_calls', 'gateway_rights', 'gateway_stream'], ['gateway/gateway_rig.c'], [gateway_dep]],
    ['gateway', ['gateway_node'], ['gateway/gateway_rig.c', 'gateway/solo_node.c'], [gateway_dep]],
    ['gateway', ['gateway_servers'], [], [gateway_dep,
        declare_dependency(link_args: '-Wl,--wrap=fl_fast_server,--wrap=fl_fast_config_of,--wrap=fl_fast_is_cluster')]],
    ['http', ['http_server'], [], [http_dep, threads]],
    ['gateway', ['gateway_fast', 'gateway_renewals'], [], [gateway_pure_dep]],
    ['fast', ['fast_renewals', 'fast_shards', 'fast_tier', 'fast_url'], [], [fast_dep]],
    ['fast', ['fast_sentinels'], [], [fast_dep]],
    ['fast', ['fast_replies'], [], [fast_dep, declare_dependency(link_args: '-Wl,--wrap=fl_boot_ms')]],
    ['client', ['client_codes', 'client_hold', 'client_index', 'client_routing', 'client_session'], [], [client_pure_dep]],
    ['client', ['client_contract', 'client_election', 'client_homes'], ['client/fake_channel.c'], [client_threads_dep]],
    ['client', ['client_threads'], ['client/fake_channel.c'], [client_threads_dep, client_wrapped]],
    ['client', ['client_link'], ['client/fake_channel.c'], [client_threads_dep,
        declare_dependency(link_args: '-Wl,--wrap=clock_gettime,--wrap=fl_fast_acquire,--wrap=fl_fast_release,--wrap=fl_session_step')]],
    ['cli', ['cli_values'], ['client/fake_channel.c'], [cli_dep, client_threads_dep, declare_dependency(link_args: '-Wl,--wrap=clock_gettime')]],
    ['cli', ['cli_printing'], [], [cli_dep, declare_dependency(link_args: '-Wl,--wrap=fl_stderr_printf,--wrap=fl_stderr_flush')]],
    ['cli', ['cli_retries'], ['client/fake_channel.c'], [cli_dep, client_threads_dep,
        declare_dependency(link_args: '-Wl,--wrap=fl_boot_ms,--wrap=fl_acquire_all_async')]],
    ['cli', ['cli_moment'], ['../../src/cli/show/moment.c'], [base_dep]],
    ['cli', ['kube_plan'], ['../../src/cli/kubernetes/kube_plan.c'], [base_dep]],
    ['daemon', ['daemon_options'], [], [daemon_dep, threads]],
    ['daemon', ['typed_files'], [], [cli_dep, daemon_dep, threads]],
]
# Those that also fail with each of their seeded bugs switched on: a test that cannot fail is none.
told_tests = [
    ['core', ['core_kinds'], [seeded.process(src / 'recovery' / 'restore_state.c')],
        [core_bugs_dep, raft_dep, declare_dependency(compile_args: seeded_args)]],
    ['identity', ['identity'], [], [identity_bugs_dep]],
    ['recovery', ['succession'], [], [identity_bugs_dep, recovery_dep]],
    ['net', ['net_shares'], [seeded.process(src / 'net' / 'shares.c')],
        [base_dep, bugs_dep, declare_dependency(compile_args: seeded_args)]],
    ['rpc', ['rpc_failover'], [], [failover_bugs_dep]],
    ['core', ['core_rights'], [], [core_bugs_dep]],
    ['node', ['node_fast', 'node_leases', 'node_promises', 'node_quotas', 'node_rights', 'node_shares', 'node_stories'], ['node/node_rig.c'], [node_bugs_dep]],
    ['node', ['node_traffic', 'record_rules'], [], [node_bugs_dep]],
    ['raft', ['raft_engine'], ['raft/engine_rig.c'], [engine_bugs_dep]],
    ['raft', ['raft_rules'], ['raft/engine_rig.c', 'raft/raft_rules_change.c', 'raft/raft_rules_election.c', 'raft/raft_rules_log.c', 'raft/raft_rules_snapshot.c',
        'raft/raft_other_history.c'],
        [engine_bugs_dep]],
]
# The same as programs of their own, since what ships is tested too.
seeded_tests = [
    ['client', ['client_hold', 'client_session'], [], [client_bugs_dep]],
    ['client', ['client_threads'], ['client/fake_channel.c'], [client_bugs_dep, client_wrapped]],
    ['fast', ['fast_tier'], [], [fast_bugs_dep]],
    ['fast', ['fast_sentinels'], [], [fast_bugs_dep, fast_dep]],
    ['gateway', ['gateway_fast', 'gateway_outcome', 'gateway_router'], [], [gateway_bugs_dep]],
    ['gateway', ['gateway_calls', 'gateway_rights', 'gateway_stream'], ['gateway/gateway_rig.c'], [gateway_bugs_dep]],
]

# Optimizing a test's own code takes longer than running it, except in these and the simulators. The layers stay optimized.
repetitive = ['core_bounds', 'core_kinds', 'core_order', 'record_week']

unit_programs = {}
foreach kind : [[unit_tests, '', 'unit', {}], [told_tests, '', 'unit', leaving_memory], [seeded_tests, '_bugs', 'bugs', leaving_memory]]
    foreach group : kind[0]
        foreach noun : group[1]
            name = noun + kind[1]
            unit_programs += {name: executable('test_' + name, group[0] / noun + '.c', group[2],
                include_directories: [src_inc, include_directories('../../bench')],
                c_args: unit_args,
                override_options: noun in repetitive ? [] : ['optimization=0'],
                dependencies: group[3] + [cmocka])}
            test(name, unit_programs[name], env: kind[3], suite: noun == 'record_week' ? 'long' : kind[2], protocol: 'exitcode',
                timeout: noun in repetitive ? 600 : 120) # under sanitizers, they need minutes of CPU
        endforeach
    endforeach
endforeach
