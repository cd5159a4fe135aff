# One static library per layer; each folder's meson.build lists its sources. ARCHITECTURE.md says what each
# layer may use, and tests/lint checks it.
subdir('base')
subdir('identity')
subdir('placement')
subdir('net')
subdir('fast')
subdir('rpc')
subdir('client')
if not with_programs
    subdir_done()
endif
subdir('core')
subdir('access')
subdir('protocol')
subdir('node')
subdir('store')
subdir('raft')
subdir('recovery')
subdir('gateway')
subdir('http')
subdir('daemon')
subdir('cli')
