# Programs and data of the released commits (docs/operations/versions.md).

earlier_names = executable('earlier_names', 'earlier_names.c', dependencies: fencelock_dep)
log_replay = executable('log_replay', 'log_replay.c', '../model/trace.c', dependencies: core_dep)
all_clients = [fencelock_lib, packages, python_installed, node_installed]
# By name: suites, seconds, and what it needs beside tool and daemon.
foreach name, needs : {
    'golden_files': [['releases'], 1, []],
    'named_pages': [['releases'], 1, []],
    'recorded_logs': [['releases'], 2, log_replay],
    'aliases': [['releases'], 5, earlier_names],
    'stored_data': [['releases'], 5, []],
    'conversion': [['releases'], 10, []],
    'kept_interface': [['releases', 'tooling'], 20, all_clients], # reads the headers with clang
    'interface_changes': [['releases', 'tooling'], 2, node_installed],
    'conversion_live': [['releases', 'long'], 120, []],
    'released_neighbours': [['releases', 'long'], 30, []],
    'rolling_upgrade': [['releases', 'long'], 120, []],
    'roll_back': [['releases', 'long'], 60, []],
    'upgrade_kinds': [['releases', 'long'], 120, []],
    'older_tools': [['releases', 'long'], 120, []],
    'mixed_disks': [['releases', 'long'], 10, diskbox],
    'mixed_lag': [['releases', 'long'], 10, slow_disk],
    'mixed_leaders': [['releases', 'long'], 10, []],
    'mixed_losses': [['releases', 'long'], 30, []],
    'losses_with_0_10': [['releases', 'long'], 30, []],
    'mixed_programs': [['releases', 'long'], 400, all_clients],
}
    test(name, python,
        args: files(name + '.py'),
        env: rig_environment,
        depends: [fencelock_tool, fencelockd, needs[2]],
        suite: needs[0], protocol: 'exitcode', timeout: 120 + 2 * needs[1], priority: needs[1])
endforeach

# For older_programs.py, which scripts/release-check runs.
alias_target('older-programs', fencelock_tool, fencelockd, all_clients)
