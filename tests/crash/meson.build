# What a power cut, a damaged file and a failing call do to the store, on a disk in memory.
crash_support = static_library('crash-support', 'mem_disk.c', 'story.c', 'power_cut.c', 'damage.c', 'failed_call.c',
    'last_write.c',
    include_directories: src_inc)
crash_tests = {}
foreach name : ['crash_states', 'crash_damage', 'crash_calls']
    crash_tests += {name: executable(name, name + '.c',
        include_directories: src_inc,
        link_with: crash_support,
        dependencies: [raft_dep])}
endforeach
test('crash_states', crash_tests['crash_states'], args: ['1', '4'], suite: 'crash', protocol: 'exitcode', timeout: 300)
test('crash_states_long', crash_tests['crash_states'], suite: ['crash', 'long'], protocol: 'exitcode', timeout: 300)
test('crash_damage', crash_tests['crash_damage'], suite: 'crash', protocol: 'exitcode', timeout: 300)
test('crash_calls', crash_tests['crash_calls'], suite: 'crash', protocol: 'exitcode', timeout: 300)

foreach name : ['crash_stories', 'crash_tails']
    test(name,
        executable(name, name + '.c',
            include_directories: src_inc,
            link_with: crash_support,
            dependencies: [raft_dep, cmocka]),
        suite: 'unit', protocol: 'exitcode', timeout: 120)
endforeach

crash_bugs = executable('crash_bugs', 'crash_bugs.c',
    include_directories: src_inc,
    link_with: crash_support,
    dependencies: store_bugs_dep)
test('crash_bugs', crash_bugs,
    suite: ['bugs', 'long'], protocol: 'exitcode', timeout: 300)
