# One relocatable object. No shared library is needed at run time, and the linker takes nothing from other packages' copies.
go_object = custom_target('go-object',
    output: 'fencelock.o',
    input: fencelock_static_lib,
    command: [cc.cmd_array(), '-r', '-nostdlib', '-o', '@OUTPUT@', '-Wl,-d', '-Wl,--whole-archive', '@INPUT@',
        '-Wl,--no-whole-archive', bundled_libraries])
go_package = custom_target('go-package',
    output: 'package',
    input: go_object,
    depfile: 'package.d',
    depend_files: files('../../src/client/fencelock.map'),
    command: [files('build'), '@INPUT@', '@OUTPUT@', licences])
packages += go_package
