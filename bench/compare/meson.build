# For `make compare`: no test here.
compare_queue = static_library('compare-queue', 'queue.c', # in every build, so that clang-tidy knows its flags
    dependencies: [base_dep, threads],
    build_by_default: false)
if not get_option('compare')
    subdir_done()
endif
cc_zookeeper = meson.get_compiler('c').find_library('zookeeper_mt')
compare_client = executable('client', 'client.c', 'redis.c', 'postgresql.c', 'etcd.c', 'zookeeper.c', 'fencelock.c',
    c_args: '-DTHREADED', # the synchronous functions of zookeeper.h
    link_with: compare_queue,
    include_directories: [src_inc, public_inc],
    dependencies: [rpc_dep, base_dep, fencelock_dep, hiredis, dependency('libpq'), cc_zookeeper, threads])
for_jobs = get_option('tests') ? [python_installed, frameworks_programs] : []
alias_target('compare', compare_client, bench_programs, packages, for_jobs)
