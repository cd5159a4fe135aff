# One harness for each decoder of foreign bytes. In every build with a main() that replays what was found; with -Dfuzz=true
# (clang, `make fuzz`) under libFuzzer too.
fuzz_support = static_library('fuzz-support', 'fuzz.c', 'states.c',
    include_directories: src_inc,
    c_args: '-DGOLDEN_DIRECTORY="@0@"'.format(meson.project_source_root() / 'tests' / 'golden'),
    dependencies: [core_dep])
fuzz_service = files('messages.c', 'service.c', 'wires.c', '../unit/gateway/solo_node.c')
fuzz_harnesses = {
    'backup': [[recovery_dep], []],
    'calls': [[http_dep], fuzz_service],
    'certificate': [[net_dep, core_dep], []],
    'client_channel': [[rpc_dep], files('wires.c')],
    'client_session': [[client_threads_dep, rpc_dep], files('messages.c')],
    'document': [[access_dep], []],
    'grpc': [[http_dep], fuzz_service],
    'http': [[http_dep], fuzz_service],
    'links': [[http_dep], fuzz_service + files('../unit/protocol/message_samples.c')],
    'lost_locks': [[gateway_dep], []],
    'machine': [[core_dep], files('../model/trace.c')],
    'machine_snapshot': [[core_dep], []],
    'node_message': [[protocol_dep], files('../unit/protocol/message_samples.c')],
    'options': [[daemon_dep], []],
    'peers': [[raft_dep], files('wires.c', '../crash/mem_disk.c')],
    'raft_message': [[raft_dep], []],
    'redis': [[fast_dep], files('wires.c')],
    'rules': [[gateway_dep], []],
    'store': [[raft_dep], files('../crash/mem_disk.c')],
    'text': [[cli_dep], []],
    'words': [[cli_dep, client_threads_dep, fast_dep, rpc_dep, core_dep], []],
}
fuzz_programs = []
foreach name, spec : fuzz_harnesses
    replay = executable('fuzz_' + name, name + '.c', 'replay.c', spec[1],
        include_directories: src_inc,
        link_with: fuzz_support,
        override_options: 'optimization=0', # compiling takes longer than replaying
        dependencies: [spec[0], asserting_dep])
    test('fuzz_' + name, replay,
        args: meson.current_source_dir() / 'found' / name + '/',
        suite: 'unit', protocol: 'exitcode', timeout: 120)
    if get_option('fuzz')
        fuzz_programs += [replay, executable('libfuzzer_' + name, name + '.c', spec[1],
            include_directories: src_inc,
            link_with: fuzz_support,
            link_args: '-fsanitize=fuzzer',
            dependencies: [spec[0], asserting_dep])]
    endif
endforeach
if get_option('fuzz')
    alias_target('fuzz', fuzz_programs)
endif
