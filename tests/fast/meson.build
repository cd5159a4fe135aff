# The fast tier on real servers. Redis runs all tests; Valkey, its fork, those without server faults.
fast_actor = executable('actor', 'actor.c',
    dependencies: [fencelock_static_dep])
fast_clock = shared_module('clock', 'clock.c')
fast_programs = [fast_actor, fast_clock, shared_module('clone', 'clone.c')]
if get_option('b_sanitize') == 'none'
    fast_programs += memory
endif
# With a tenth of a core, their many clients miss heartbeats, or Redis misses its timeout.
need_idle_machine = ['fast_waiters_long', 'fast_waiters_valkey_long']
foreach name, spec : {
    'fast_locks': ['locks.py', 'redis-server'],
    'fast_waiters': ['waiters.py', 'redis-server', 'Order'],
    'fast_waiters_long': ['waiters.py', 'redis-server', 'Deployments'],
    'fast_waiters_valkey_long': ['waiters.py', 'valkey-server'],
    'fast_with_sentinels': ['sentinels.py', 'redis-server'],
    'fast_failover': ['failover.py', 'redis-server'],
    'fast_gateway': ['gateway.py', 'redis-server'],
    'fast_gateway_faults': ['gateway_faults.py', 'redis-server'],
    'fast_lua_scripts': ['lua_scripts.py', 'redis-server'],
    'fast_lists': ['lists.py', 'redis-server'],
    'fast_list_waits': ['list_waits.py', 'redis-server', 'Announcement'],
    'fast_list_waits_long': ['list_waits.py', 'redis-server', 'Crash'],
    'fast_strict_prefixes': ['strict_prefixes.py', 'redis-server'],
    'fast_sessions': ['restarts.py', 'redis-server', 'Ends'],
    'fast_one_redis': ['restarts.py', 'redis-server', 'OneRedis'],
    'fast_unshared_redis_long': ['unshared_redis.py', 'redis-server', 'Unshared'],
    'fast_shared_redis_long': ['unshared_redis.py', 'redis-server', 'Shared'],
    'fast_no_leader': ['restarts.py', 'redis-server', 'NoLeader'],
    'fast_restarts_long': ['restarts.py', 'redis-server', 'RollingRestart'],
    'fast_resumes': ['resumes.py', 'redis-server', 'Messages'],
    'fast_resumes_long': ['resumes.py', 'redis-server', 'Library'],
    'fast_without_node': ['without_node.py', 'redis-server'],
    'fast_tls': ['redis_tls.py', 'redis-server'],
    'fast_cluster': ['redis_cluster.py', 'redis-server', 'Slots'],
    'fast_settings': ['redis_settings.py', 'redis-server', 'Settings'],
    'fast_cluster_long': ['redis_cluster.py', 'redis-server', 'Changes'],
    'fast_settings_long': ['redis_settings.py', 'redis-server', 'Changes'],
    'fast_cluster_valkey_long': ['redis_cluster.py', 'valkey-server'],
    'fast_settings_valkey_long': ['redis_settings.py', 'valkey-server'],
    'fast_locks_valkey': ['locks.py', 'valkey-server', 'Locks'],
    'fast_failover_valkey_long': ['failover.py', 'valkey-server', 'Failover'],
}
    test(name, python,
        args: [files(spec[0]), spec.length() > 2 ? [spec[2]] : []],
        env: rig_environment + {'FENCELOCK_REDIS_SERVER': spec[1]},
        depends: fast_programs + [fencelockd, fencelock_tool],
        suite: name.endswith('_long') ? ['fast', 'long'] : ['fast'], protocol: 'exitcode', timeout: 300,
        is_parallel: name not in need_idle_machine)
endforeach
test('fast_upgrade', python,
    args: [files('restarts.py'), 'Upgrade'],
    env: rig_environment,
    depends: fast_programs + [fencelockd, fencelock_tool],
    suite: ['releases', 'long'], protocol: 'exitcode', timeout: 600)
foreach name, spec : {
    'fast_list_waits_of_releases': ['list_waits.py', 'Releases'],
    'fast_unshared_redis_of_releases': ['unshared_redis.py', 'Released'],
    'fast_upgrade_of_shards': ['restarts.py', 'UpgradeOfShards'],
}
    test(name, python,
        args: [files(spec[0]), spec[1]],
        env: rig_environment,
        depends: fast_programs + [fencelockd, fencelock_tool],
        suite: ['releases', 'long'], protocol: 'exitcode', timeout: 1800)
endforeach
foreach name : ['outages', 'other_server']
    test('fast_' + name, python,
        args: files(name + '.py'),
        env: rig_environment,
        depends: fast_programs + [fencelockd, fencelock_tool],
        suite: ['fast', 'long'], protocol: 'exitcode', timeout: 1800, is_parallel: false)
endforeach
# Valkey 9.1 has other words for the errors in scripts.
foreach name, spec : {'outages': ['outages.py', 'Outages'], 'cluster': ['redis_cluster.py', 'Slots'], 'settings': ['redis_settings.py', 'Settings']}
    test('fast_valkey_9_' + name, find_program('sh'),
        args: ['-ec', 'bin=$("$0" valkey-server=9.1); FENCELOCK_REDIS_SERVER=$bin/valkey-server exec "$@"',
            files('../../scripts/conda-env'), python.full_path(), files(spec[0]), spec[1]],
        env: rig_environment,
        depends: fast_programs + [fencelockd, fencelock_tool],
        suite: ['fast', 'long'], protocol: 'exitcode', timeout: 900)
endforeach
