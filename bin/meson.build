# The programs, in build/bin.
fencelock_tool = executable('fencelock', '../src/cli/main.c',
    link_whole: cli_lib,
    dependencies: [fencelock_static_dep, cli_dep], # in this order, because core/ has another fl_lock_name()
    install: true)

fencelockd = executable('fencelockd', '../src/daemon/main.c',
    include_directories: src_inc,
    dependencies: daemon_dep,
    install: true)
