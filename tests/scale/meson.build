# The scenarios of bench/run in small. Nothing is measured: no lock and no session with heartbeats is lost, each waiter
# is served, and the cluster recovers from overload. Unless sessions must expire, the TTL is long, as under --brief, so
# that a busy machine ends no lease.
bench_run = find_program(meson.project_source_root() / 'bench' / 'run')
long_ttl = ['--ttl-ms', '60000']
overload = ['--seconds', '1', '--holders', '3', long_ttl]
foreach name, arguments : {
    'scale_sessions': ['sessions', '--sessions', '1500', '--connections', '1200', '--seconds', '5', '--waiters', '1000',
        long_ttl],
    'scale_queue': ['queue', '--sessions', '50', '--waiters', '2000', long_ttl],
    'scale_session': ['session', '--locks', '5000'],
    'scale_mass_expiry': ['mass-expiry', '--sessions', '1000', '--connections', '50', '--healthy', '100'],
    'overload_flood': ['flood', '--times', '3', '--rounds', '1', overload],
    'scale_small_nodes': ['small-nodes', '--brief', '--against=none', '--parts=restart,crowd'],
    'scale_split': ['split', '--brief'],
    'overload_hot': ['hot', overload],
}
    test(name, bench_run, args: arguments, env: rig_environment,
        depends: [fencelock_tool, fencelockd, bench_programs],
        suite: name in ['scale_queue', 'scale_session'] ? ['cluster'] : ['cluster', 'long'],
        protocol: 'exitcode', timeout: 120)
endforeach

test('bench_doubts', python, args: files('doubts.py'), env: {'PYTHONPATH': meson.project_source_root() / 'bench'},
    suite: 'tooling', protocol: 'exitcode')

test('bench_pairs', python, args: files('paired_turns.py'), env: {'PYTHONPATH': meson.project_source_root() / 'bench'},
    suite: 'tooling', protocol: 'exitcode')

test('bench_crowd', python, args: files('crowd_time.py'), env: {'PYTHONPATH': meson.project_source_root() / 'bench'},
    suite: 'tooling', protocol: 'exitcode')

test('bench_floor', python, args: files('floor.py'), env: rig_environment, depends: bench_programs,
    suite: ['cluster', 'long'], protocol: 'exitcode')

test('bench_relay', python, args: files('relay.py'),
    env: rig_environment + {'PYTHONPATH': meson.project_source_root() / 'bench'}, depends: bench_programs,
    suite: ['cluster', 'long'], protocol: 'exitcode', timeout: 300)

test('bench_target_rules', python, args: files('target_rules.py'),
    env: {'PYTHONPATH': meson.project_source_root() / 'bench'}, suite: 'tooling', protocol: 'exitcode')

test('bench_target_sets', python, args: files('target_sets.py'), env: rig_environment,
    depends: [fencelock_tool, fencelockd, bench_programs],
    suite: ['cluster', 'long'], protocol: 'exitcode', timeout: 300)

test('bench_volume', python, args: files('volume.py'), env: rig_environment, depends: bench_programs,
    suite: ['cluster', 'long'], protocol: 'exitcode', timeout: 120)

test('bench_region_figures', python, args: files('region_figures.py'),
    env: {'PYTHONPATH': meson.project_source_root() / 'bench'}, suite: 'tooling', protocol: 'exitcode')

test('bench_region', python, args: files('region_load.py'),
    env: rig_environment + {'PYTHONPATH': meson.project_source_root() / 'bench'},
    depends: [fencelock_tool, fencelockd, fencelock_lib, bench_programs],
    suite: ['cluster', 'long'], protocol: 'exitcode', timeout: 300)

test('bench_targets', python, args: files('operator_targets.py'), env: rig_environment,
    depends: [fencelock_tool, fencelockd], suite: ['cluster', 'long'], protocol: 'exitcode', timeout: 300,
    is_parallel: false) # on a busy machine, the tool skips requests that it cannot send in time

test('bench_scenarios', bench_run,
    args: ['--brief', '--against=none', 'bench', 'waiters', 'large-state', 'views', 'tls', 'teams', 'renewals',
        'margins', 'crashes'],
    env: rig_environment, depends: [fencelock_tool, fencelockd, fencelock_lib, bench_programs],
    suite: ['cluster', 'long'], timeout: 600)

test('bench_against', bench_run,
    args: ['--brief', '--against', meson.project_build_root(), 'ssd', 'saturation', 'connections', 'region',
        'region-turns', 'teams-peak', 'teams-document'],
    env: rig_environment, depends: [fencelock_tool, fencelockd, bench_programs],
    suite: ['cluster', 'long'], timeout: 600)

test('bench_compare', python, args: files('comparison.py'), env: rig_environment,
    depends: [fencelock_tool, fencelockd, packages],
    suite: ['clients', 'long'], protocol: 'exitcode', timeout: 1800)

test('bench_main_job', python, args: files('main_job.py'),
    env: rig_environment, depends: [fencelock_tool, fencelockd, bench_programs, packages],
    suite: ['clients', 'long'], protocol: 'exitcode', timeout: 1800)

test('bench_package_load', python, args: files('package_figures.py'),
    env: {'PYTHONPATH': meson.project_source_root() / 'bench'},
    suite: ['clients', 'long'], protocol: 'exitcode', timeout: 120)
