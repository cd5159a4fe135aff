core_bench = executable('core_bench', 'core_bench.c', 'core_rig.c',
    include_directories: src_inc,
    dependencies: [core_dep])
core_scale = executable('core_scale', 'core_scale.c', 'core_rig.c',
    include_directories: src_inc,
    dependencies: [core_dep])
alias_target('scale', core_bench, core_scale, bench_programs, netbox, fencelock_tool, fencelockd, fencelock_lib)
