# Programs and data of the released commits (docs/versions.md).

foreach name, spec : {
    'stored_data': ['releases', 300, 5],
    'conversion': ['releases', 300, 10],
    'conversion_live': [['releases', 'long'], 1800, 120],
}
    test(name, find_program('/usr/bin/python3'),
        args: [files(name + '.py')],
        env: {'FENCELOCK_BIN': meson.project_build_root() / 'bin'},
        depends: [fencelock_tool, fencelockd],
        suite: spec[0], protocol: 'exitcode', timeout: spec[1], priority: spec[2])
endforeach
