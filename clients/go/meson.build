# One relocatable object. No shared library is needed at run time, and the linker takes nothing from other packages' copies.
go_object = custom_target('go-object',
    output: 'fencelock.o',
    input: fencelock_static_lib,
    command: [cc.cmd_array(), '-r', '-nostdlib', '-o', '@OUTPUT@', '-Wl,-d', '-Wl,--whole-archive', '@INPUT@',
        '-Wl,--no-whole-archive', bundled_libraries])
go_package = custom_target('go-package',
    output: 'package',
    input: go_object,
    depend_files: files('README.md', 'callbacks.go', 'cause_go119.go', 'cause_go120.go', 'errors.go', 'fencelock.go', 'go.mod',
        'fence_store.go', 'fence_tx.go', 'fenced.go', 'queries.go', 'call.go', 'callbacks.h', 'election.go', 'leadership.go', 'lock.go', 'state.go',
        'watch.go', 'fencelocktest/node.go', '../../include/fencelock/admin.h', '../../include/fencelock/election.h',
        '../../include/fencelock/fencelock.h', '../../src/client/fencelock.map'),
    command: [files('build'), '@INPUT@', '@OUTPUT@', licences])
packages += go_package
