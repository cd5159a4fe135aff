# Strangers against our server.
echo_server = executable('echo_server', 'echo_server.c',
    include_directories: src_inc,
    dependencies: [rpc_dep, threads])
test('grpcio_echo', python,
    args: [files('grpcio_echo.py'), echo_server],
    suite: 'interop', timeout: 300)
subdir('lock')
subdir('grpcjs')
