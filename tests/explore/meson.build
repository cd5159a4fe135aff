arena_args = ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc', '-Wl,--wrap=free']

# Exhaustive search of a small world: core/ with its seeded bugs, and with smaller pieces of memory, since each state is copied.
explore = executable('explore', 'arena.c', 'explore.c', 'world.c',
    seeded.process(core_sources),
    files('../model/history.c', '../model/model.c', '../model/pair.c', '../model/trace.c'),
    c_args: [seeded_args, '-DFL_SLAB_CHUNK_BITS=3', '-DFL_REQUESTS_REMEMBERED=4', '-DFL_FURTHER_CALLS_MAX=1', '-DSESSIONS_MAX=6', '-DCLAIMS_MAX=8',
        '-DGRANTED_MAX=8'],
    include_directories: [src_inc, include_directories('../model')],
    link_args: arena_args,
    dependencies: [placement_dep, bugs_dep])
test('explore', explore, args: ['100000'], suite: 'sim', protocol: 'exitcode', timeout: 300)
test('explore_long', explore, suite: ['sim', 'long'], protocol: 'exitcode', timeout: 300)
test('explore_bugs', explore, args: ['--bugs'], suite: ['bugs', 'long'], protocol: 'exitcode', timeout: 300)

# The same search for names that move between clusters, within the bounds that moves.c explains. Arguments, STATES (more than there are), suites.
bounds = {
    'explore_moves': [['-DVERSIONS=4', '-DGRANTS=2', '-DLATE=1', '-DLOST=0', '-DREPLACEMENTS=0'], 2000000, ['sim']],
    'explore_losses': [['-DVERSIONS=2', '-DGRANTS=1', '-DLATE=0', '-DLOST=1', '-DREPLACEMENTS=1'], 500000, ['sim']],
    'explore_moves_long': [['-DVERSIONS=5', '-DGRANTS=2', '-DLATE=2', '-DLOST=0', '-DREPLACEMENTS=0'], 16000000, ['sim', 'long']],
    'explore_losses_long': [['-DVERSIONS=3', '-DGRANTS=1', '-DLATE=1', '-DLOST=1', '-DREPLACEMENTS=1'], 18000000, ['sim', 'long']],
    'explore_replacements_long': [['-DVERSIONS=2', '-DGRANTS=1', '-DLATE=0', '-DLOST=1', '-DREPLACEMENTS=2'], 13000000, ['sim', 'long']],
}
moves = {}
foreach name, world : bounds
    moves += {name: executable(name, 'arena.c', 'explore.c', 'moves.c',
        c_args: [seeded_args, world[0], '-DSTATES=@0@'.format(world[1])],
        include_directories: [src_inc, include_directories('../model')],
        link_args: arena_args,
        dependencies: [core_bugs_dep])}
    test(name, moves[name], suite: world[2], protocol: 'exitcode', timeout: 600)
endforeach
test('explore_losses_bugs', moves['explore_losses_long'], args: ['--bugs'], suite: 'bugs', protocol: 'exitcode', timeout: 300)
