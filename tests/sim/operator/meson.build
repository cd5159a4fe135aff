# An operator who errs. Only the code of formation and restores has its seeded bugs here.
operator_sim = executable('operator-sim', 'operator.c', 'site.c', '../../crash/mem_disk.c',
    seeded.process(src / 'raft' / 'formation.c', src / 'recovery' / 'restore_state.c'),
    c_args: seeded_args,
    dependencies: [recovery_dep, bugs_dep])
test('operator_sim', operator_sim, args: ['1', '100'], suite: 'sim', timeout: 600)
test('operator_sim_story', operator_sim, suite: 'sim', timeout: 600)
test('operator_sim_long', operator_sim, args: ['101', '5000'], suite: ['sim', 'long'], timeout: 1800)
foreach bug : ['INIT_IGNORES_MEMBERS', 'INIT_DOES_NOT_LISTEN', 'RESTORE_JUMPS_BY_AGE', 'RESTORE_DOES_NOT_WAIT']
    test('operator_sim_' + bug.to_lower(), operator_sim, args: [bug], suite: 'sim', timeout: 600)
endforeach
