# `make test` runs what core.txt names, and `make test-extra` the rest. The suite `long` runs only in `make test-all`, and
# in `make test-safety` where safety.txt names it.

# Only the programs that use one of these libraries need it: `make sim` configures the tests without them. Reading the list
# of Debian's packages makes Meson look again after each installation.
cmocka = dependency('cmocka', required: false)
fuse = dependency('fuse3', required: false)
libpq = dependency('libpq', required: false)
lua = dependency('lua5.1', required: false, include_type: 'system') # as in Redis, for the simulator
sqlite = dependency('sqlite3', required: false)
fs = import('fs')
if fs.is_file('/var/lib/dpkg/status')
    installed_packages = fs.read('/var/lib/dpkg/status', encoding: 'latin-1')
endif

# A story that fails, as with a seeded bug it should, leaves its memory behind.
leaving_memory = {'ASAN_OPTIONS': 'detect_leaks=0:abort_on_error=1:allocator_may_return_null=1'}

# The layers once more, from copies that seeded/patches has put the switches of seeded bugs into (tests/README.md).
bugs_lib = static_library('bugs', 'seeded/bugs.c', include_directories: src_inc)
# Turns on FL_ASSERT. Each program with seeded bugs or with cmocka has it.
asserting_dep = declare_dependency(
    link_whole: static_library('asserting', 'asserting.c', include_directories: src_inc),
    link_with: [bugs_lib, base_lib])
bugs_dep = declare_dependency(link_with: bugs_lib, compile_args: '-DFL_BUGS', include_directories: src_inc,
    dependencies: asserting_dep)
seeded = generator(find_program('seeded/seed'),
    arguments: ['@INPUT@', '@OUTPUT@', '@DEPFILE@'],
    output: '@PLAINNAME@',
    depfile: '@PLAINNAME@.d')
if get_option('b_coverage') # in place of each copy, a file that includes the original
    seeded = generator(find_program('sh'),
        arguments: ['-c', 'printf \'#include "%s"\' "$(realpath "$0")"', '@INPUT@'],
        output: '@PLAINNAME@',
        capture: true)
    bugs_dep = declare_dependency(compile_args: '-DFL_COVERAGE', dependencies: bugs_dep)
endif
src = meson.project_source_root() / 'src'
seeded_args = ['-include', meson.current_source_dir() / 'seeded' / 'bugs.h']

identity_bugs_lib = static_library('identity-bugs', seeded.process(identity_sources),
    c_args: seeded_args,
    dependencies: [base_dep, bugs_dep])
identity_bugs_dep = declare_dependency(link_with: identity_bugs_lib, dependencies: [base_dep, bugs_dep])
placement_bugs_lib = static_library('placement-bugs', seeded.process(placement_sources),
    c_args: seeded_args,
    dependencies: [identity_bugs_dep])
placement_bugs_dep = declare_dependency(link_with: placement_bugs_lib, dependencies: [identity_bugs_dep])
core_bugs_lib = static_library('core-bugs', seeded.process(core_sources),
    c_args: seeded_args,
    dependencies: [placement_bugs_dep])
core_bugs_dep = declare_dependency(link_with: core_bugs_lib, dependencies: [placement_bugs_dep])
node_bugs_lib = static_library('node-bugs', seeded.process(protocol_sources, node_sources),
    c_args: seeded_args,
    dependencies: [core_bugs_dep, proto_dep])
node_bugs_dep = declare_dependency(link_with: node_bugs_lib, dependencies: [core_bugs_dep, proto_dep])
engine_bugs_lib = static_library('engine-bugs', seeded.process(engine_sources, src / 'store' / 'entry.c'),
    c_args: seeded_args,
    dependencies: [base_dep, raft, bugs_dep])
engine_bugs_dep = declare_dependency(link_with: engine_bugs_lib, dependencies: [base_dep, raft, bugs_dep])
transport_bugs_lib = static_library('transport-bugs', seeded.process(src / 'raft' / 'transport.c'),
    c_args: seeded_args,
    dependencies: [raft_dep, bugs_dep],
    build_by_default: false)
store_bugs_lib = static_library('store-bugs', seeded.process(store_sources),
    c_args: seeded_args,
    dependencies: [base_dep, raft, bugs_dep])
store_bugs_dep = declare_dependency(link_with: store_bugs_lib, dependencies: [base_dep, raft, bugs_dep])
fast_bugs_lib = static_library('fast-bugs', seeded.process(fast_pure, files('../src/fast/endpoint.c')),
    c_args: seeded_args,
    dependencies: [net_dep, base_dep, bugs_dep, hiredis])
fast_bugs_dep = declare_dependency(link_with: fast_bugs_lib, dependencies: [net_dep, base_dep, bugs_dep])
gateway_bugs_lib = static_library('gateway-bugs', seeded.process(gateway_pure, gateway_served), access_sources, descriptors,
    c_args: seeded_args,
    dependencies: [node_bugs_dep, rpc_dep, proto_dep, fast_dep, openssl])
gateway_bugs_dep = declare_dependency(
    link_with: gateway_bugs_lib,
    dependencies: [node_bugs_dep, rpc_dep, proto_dep, fast_dep, openssl])
failover_bugs_lib = static_library('failover-bugs', seeded.process(rpc_pure),
    c_args: seeded_args,
    dependencies: [base_dep, bugs_dep])
failover_bugs_dep = declare_dependency(link_with: failover_bugs_lib, dependencies: [base_dep, bugs_dep])
client_bugs_lib = static_library('client-bugs', seeded.process(client_sources),
    c_args: seeded_args,
    include_directories: public_inc,
    dependencies: [fast_dep, net_dep, proto_dep, placement_dep, bugs_dep])
client_bugs_dep = declare_dependency(
    link_with: client_bugs_lib,
    include_directories: public_inc,
    dependencies: [fast_dep, net_dep, proto_dep, placement_dep, bugs_dep])

# With the main() of all unit tests.
cmocka = declare_dependency(
    link_with: static_library('unit-test', 'unit/test.c', dependencies: cmocka),
    dependencies: [cmocka, asserting_dep])

subdir('unit')
if meson.is_cross_build() # platforms/ runs the unit tests under an emulator
    subdir_done()
endif

# How tests run Python and find the programs (rig/README.md).
python = find_program(meson.current_source_dir() / 'python')
rig_environment = {'FENCELOCK_BUILD': meson.project_build_root(), 'FENCELOCK_BIN': meson.project_build_root() / 'bin'}

subdir('crash')
subdir('fence')
subdir('scale')
subdir('cluster')
subdir('browser')
subdir('fast')
subdir('model')
subdir('fuzz')
subdir('explore')
subdir('sim/region')
subdir('install')
subdir('interop')
subdir('clients')
subdir('cluster/torture/life_cycle')
subdir('cluster/torture/packages')
subdir('fence/stores')
subdir('fence/transactions')
subdir('frameworks')
subdir('seeded')
subdir('releases')
subdir('platforms')
subdir('windows')
subdir('lint')

# The programs of the Makefile's targets. NAME-bugs: with ARGS=--bugs.
torture_programs = [fencelock_tool, fencelockd, netbox, load]
alias_target('torture', torture_programs, tortured_packages)
alias_target('torture-bugs', daemon_bugs)
alias_target('sim', fencelock_sim)
alias_target('sim-bugs', bug_finders)
alias_target('soak', torture_programs, fencelock_sim, explore, model_property, fencelock_lib)
alias_target('develop', fencelock_tool, fencelockd, packages, node_installed)
