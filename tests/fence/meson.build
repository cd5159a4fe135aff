# The fences on the real stores.
foreach name : ['fence_mysql', 'fence_postgresql', 'fence_redis', 'fence_sqlite']
    test(name, python,
        args: [files(name + '.py')],
        suite: 'fence', timeout: 300)
endforeach

helpers = executable('helpers', 'helpers.c',
    include_directories: public_inc,
    dependencies: [libpq, sqlite, fencelock_dep])
test('fence_helpers', python,
    args: [files('fence_helpers.py'), helpers],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'fence', timeout: 300)

# The paused holder, with and without the fence: the story that the README tells. front_page runs it on SQLite.
foreach how : ['--store postgres', '--no-fence']
    test('demo ' + how, find_program('../../examples/demo'),
        args: how.split(),
        depends: [fencelock_tool, fencelockd, settle],
        suite: 'fence', timeout: 120)
endforeach

# The same tests with a fence that is broken in one place: each must be seen.
test('fence_mutants', python,
    args: [files('mutants.py')],
    env: rig_environment,
    depends: fencelock_tool,
    suite: ['bugs', 'long'], timeout: 1800)
