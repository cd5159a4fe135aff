# A stranger, grpc-js: against the echo server, and with stubs from our .proto files against three real nodes.
modules = meson.current_build_dir() / 'modules'
test('grpcjs_echo', python,
    args: [files('run.py'), modules, 'echo', echo_server],
    suite: 'interop', timeout: 300)
test('grpcjs_locks', python,
    args: [files('run.py'), modules, 'locks', meson.project_source_root() / 'proto'],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'interop', timeout: 300)
