# A stranger, grpc-js: against the echo server, and with stubs from our .proto files against three real nodes.
modules = meson.current_build_dir() / 'modules'
test('grpcjs_echo', python,
    args: [files('run.py'), modules, 'echo', echo_server],
    suite: 'interop', timeout: 300, priority: 20)
test('grpcjs_locks', python,
    args: [files('run.py'), modules, 'locks', fencelock_tool, meson.project_source_root() / 'proto'],
    depends: fencelockd,
    suite: 'interop', timeout: 300)
