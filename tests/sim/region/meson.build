# A simulated region: all layers with decisions, with their seeded bugs, on a simulated network, disks and clocks.
region_sources = files(
    'app.c', 'caller.c', 'channel.c', 'checker.c', 'fake_system.c', 'faults.c', 'fence.c', 'gateway_host.c',
    'gateway_host_rpc.c', 'linear.c', 'liveness.c', 'look.c', 'losses.c', 'net.c', 'observer.c', 'phases.c', 'process.c', 'promises.c',
    'region.c', 'replica.c', 'replica_checks.c', 'replica_gateway.c', 'restore.c', 'rights.c', 'rogue.c', 'timeline.c', 'truth.c', 'wish.c', 'worker.c',
    'world.c', 'operator.c', 'operator_losses.c', 'operator_nodes.c', 'operator_table.c', 'successions.c', 'tables.c', 'tool.c',
    'zones.c', 'blame.c', 'copies.c', 'documents.c',
    'fast_caller.c', 'fast_outages.c', 'fast_queue.c', 'fast_tier.c', 'redis.c', 'redis_conn.c', 'redis_lua.c')
region_recovery = []
foreach name : ['confirmation', 'restore_state', 'succession', 'survivor']
    region_recovery += src / 'recovery' / name + '.c'
endforeach
region_others = files('../../../src/net/handshake.c', '../../../src/rpc/status.c', '../../crash/mem_disk.c', '../../model/history.c',
    '../../model/model.c', '../../model/trace.c')
region_wraps = []
foreach name : ['clock_gettime', 'getpid', 'getrandom', # fake_system.c
    'fl_record_book_write', # blame.c
    'fl_gateway__stream_names_locks', # fast_tier.c
    'fl_hold_step', 'fl_session_init', 'fl_session_step', 'fl_wire_deliver', # app.c, worker.c
    'fl_engine_appended', 'fl_engine_confirm', 'fl_engine_form', 'fl_engine_installed', 'fl_engine_new', 'fl_engine_snapshot_finish',
    'fl_engine_start', 'fl_engine_submit', 'fl_meter_effect', 'fl_node_applied', 'fl_node_confirmed', 'fl_node_role',
    'fl_node_set_instance', 'fl_node_take_machine',
    'fl_store_append', 'fl_store_close', 'fl_store_complete', 'fl_store_durable_vote', 'fl_store_queue_reset',
    'fl_store_queue_vote', 'fl_store_set_disk_states'] # observer.c
    region_wraps += '-Wl,--wrap=' + name
endforeach
# The first archive that has a function counts, and the client also names the placement without bugs.
region_layers = [placement_bugs_dep, failover_bugs_dep, lua, client_bugs_dep, gateway_bugs_dep, engine_bugs_dep, store_bugs_dep]
region_lib = static_library('fencelock-region', region_sources, region_others,
    seeded.process(member_sources, region_recovery),
    c_args: seeded_args,
    dependencies: region_layers)
region_dep = declare_dependency(
    link_whole: [region_lib, fast_bugs_lib], # replaces functions of the layers' archives
    link_args: region_wraps,
    dependencies: region_layers)
fencelock_sim_sources = files('fencelock_sim.c', 'kill_table.c', 'seed_order.c', 'seeds.c')
fencelock_sim_args = '-DTESTS_BUILT="@0@/tests"'.format(meson.project_build_root())
fencelock_sim = executable('fencelock-sim', fencelock_sim_sources,
    c_args: fencelock_sim_args,
    dependencies: region_dep)

# Published failures of other systems, repeated here.
museum = executable('museum', 'museum.c', 'museum_clients.c', 'museum_cluster.c', 'museum_operator.c', 'museum_queues.c',
    'museum_leaders.c', 'museum_promises.c', 'museum_voters.c', 'museum_words.c', 'museum_work.c',
    dependencies: [region_dep, cmocka])
test('museum', museum, suite: 'sim', protocol: 'exitcode', timeout: 120)

# Fixed seeds: a failure is always the fault of the change. `make test-safety`, `make sim` and `make soak` take fresh ones.
test('fencelock_sim', fencelock_sim, args: ['3', '--seeds', '6', '--quiet'], suite: 'sim', timeout: 600)
test('fencelock_sim_long', fencelock_sim, args: ['9', '--seeds', '52', '--twice', '--quiet'], suite: ['sim', 'long'], timeout: 600)
test('fencelock_sim_fresh', fencelock_sim, args: ['fresh', '--seeds', '200', '--quiet'], suite: ['sim', 'long'], timeout: 600)
test('fencelock_sim_transitions', fencelock_sim, args: ['1', '--seeds', '400', '--kinds', '--transitions', '--quiet'], suite: ['sim', 'long'], timeout: 900)
test('fencelock_sim_successions', fencelock_sim, args: ['1', '--plot', 'succession', '--seeds', '36', '--quiet'], suite: 'sim', timeout: 600)
test('fencelock_sim_fast', fencelock_sim, args: ['1', '--plot', 'fast', '--seeds', '20', '--quiet'], suite: 'sim', timeout: 600)
foreach plot : ['operator', 'placement', 'liveness', 'zones', 'copies', 'teams']
    test('fencelock_sim_' + plot, fencelock_sim, args: ['1', '--plot', plot, '--seeds', '16', '--quiet'], suite: 'sim', timeout: 600)
endforeach
foreach plot : ['operator', 'placement', 'fast', 'liveness', 'zones', 'copies', 'teams']
    test('fencelock_sim_' + plot + '_long', fencelock_sim, args: ['fresh', '--plot', plot, '--seeds', '300', '--quiet'], suite: ['sim', 'long'], timeout: 1200)
endforeach
# The faults end while a node is stopped, and the timer for its questions to other clusters must wake with it.
test('fencelock_sim_early_wake', fencelock_sim, args: ['1798685149281', '--plot', 'placement', '--quiet'], suite: 'sim', timeout: 120)
# A replaced cluster still runs, and the operator replaces the lost coordinator with the help of that cluster's table.
test('fencelock_sim_returned', fencelock_sim, args: ['1799078013039', '--plot', 'placement', '--quiet'], suite: 'sim', timeout: 120)
# The same, but the real coordinator's table wins, and drops a successor that has granted nothing.
test('fencelock_sim_dropped', fencelock_sim, args: ['1799425753185', '--plot', 'placement', '--quiet'], suite: 'sim', timeout: 120)
# A list is sealed while the cluster has no leader, and the session's next list is on another server.
test('fencelock_sim_kept_seal', fencelock_sim, args: ['1798794212128', '--plot', 'fast', '--quiet'], suite: 'sim', timeout: 120)
# The same, and calls that the outage undoes leave their notes in the sealed list.
test('fencelock_sim_kept_notes', fencelock_sim, args: ['1799099550856', '--plot', 'fast', '--quiet'], suite: 'sim', timeout: 120)
# Further seeds that have found something. Histories change with the code, so what was found has tests of its own, too.
foreach seed : ['91', '99', '2000294', '7000077', '8000031', '9000762', '1798509082949', '1800002000012']
    test('fencelock_sim_' + seed, fencelock_sim, args: [seed, '--plot', 'faults', '--quiet'], suite: 'sim', timeout: 120)
endforeach
# The table of seeded bugs: which seed finds each, or which other test.
bug_finders = [crash_bugs, explore, museum]
foreach name, program : unit_programs
    bug_finders += program
endforeach
test('fencelock_sim_bugs', fencelock_sim, args: ['--bugs'], depends: bug_finders, suite: ['bugs', 'long'], timeout: 2400)
# Those of operators, zones and fast locks that no story has, and that the first seeds find.
foreach prefix : ['INIT_', 'RESTORE_JUMPS_BY_AGE', 'RESTORE_DOES_NOT_WAIT', 'CLIENT_TRUSTS_ADDRESS', 'FAILOVER_ONE_AT_A_TIME',
        'GATEWAY_FAST_OUTLIVES_SESSION', 'GATEWAY_FAST_KEY_TOO_SHORT', 'LOSS_', 'MEMBER_COPY_', 'DOCUMENT_']
    test('fencelock_sim_' + prefix.to_lower().strip('_'), fencelock_sim, args: ['--bugs', prefix], suite: 'bugs', timeout: 600,
        depends: prefix == 'DOCUMENT_' ? [unit_programs['gateway_rights_bugs']] : [])
endforeach

# The same seed gives the same history: twice, and in a build without optimization.
test('fencelock_sim_twice', fencelock_sim, args: ['1', '--seeds', '2', '--twice', '--quiet'], suite: ['sim', 'tooling'], timeout: 600)
fencelock_sim_plain = executable('fencelock-sim-plain', fencelock_sim_sources, region_sources, region_others,
    seeded.process(core_sources, protocol_sources, node_sources, store_sources, engine_sources, gateway_pure, gateway_served, client_pure,
        rpc_pure, client_loop, src / 'client' / 'link' / 'direct.c', src / 'client' / 'link' / 'direct_check.c', member_sources, region_recovery, preserve_path_from: src),
    access_sources, descriptors,
    c_args: [fencelock_sim_args, seeded_args],
    include_directories: public_inc,
    link_args: region_wraps,
    override_options: 'optimization=0',
    build_by_default: false,
    dependencies: [placement_dep, proto_dep, fast_dep, lua, openssl, raft, bugs_dep,
        uv.partial_dependency(includes: true, compile_args: true)])
test('fencelock_sim_same', files('same_hashes'), args: [fencelock_sim, fencelock_sim_plain], suite: ['sim', 'long'], timeout: 600)
