# For `make compare`: no test here.
cc_zookeeper = meson.get_compiler('c').find_library('zookeeper_mt')
executable('client', 'client.c', 'queue.c', 'redis.c', 'postgresql.c', 'etcd.c', 'zookeeper.c', 'fencelock.c',
    c_args: '-DTHREADED', # the synchronous functions of zookeeper.h
    include_directories: [src_inc, public_inc],
    dependencies: [rpc_dep, base_dep, fencelock_dep, hiredis, dependency('libpq'), cc_zookeeper, threads])
