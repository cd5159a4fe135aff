# libfencelock with everything inside but libc, for the packages of other languages. Node.js, for one, has a libuv and an
# OpenSSL of its own, and their symbols must not mix.
static_openssl = run_command('pkg-config', '--static', '--libs-only-l', 'libssl', check: true).stdout().split()
static_uv = cc.find_library('uv_a', required: false).found() ? '-luv_a' : '-luv' # Debian 13 has libuv.a
bundled_libraries = ['-Wl,-Bstatic', static_uv, '-lnghttp2', '-lhiredis', '-lprotobuf-c', static_openssl, '-Wl,-Bdynamic']
shared_libraries = run_command('pkg-config', '--libs', 'libuv', 'libnghttp2', 'hiredis', 'libprotobuf-c', 'openssl',
    check: true).stdout().split()
bundle_command = [cc.cmd_array(), '-shared', '-fPIC', '-O2', '-s', '-o', '@OUTPUT@', '@INPUT0@',
    '-Wl,--whole-archive', '@INPUT1@', '-Wl,--no-whole-archive',
    bundled_libraries,
    '-Wl,--gc-sections', '-Wl,-z,defs,-z,nodelete', '-pthread',
    '-Wl,-Bsymbolic', # a process can have two releases, as in two class loaders: each must call its own functions
    '-Wl,--version-script,' + meson.project_source_root() / 'src/client/fencelock.map']
if get_option('b_coverage')
    bundle_command += '--coverage'
endif
bundle_inputs = [files('native/libc_variables.c'), fencelock_static_lib]
if is_macos # binds each symbol to its library, so the installed libraries cannot mix with others
    bundled_libraries = []
    bundle_command = [cc.cmd_array(), '-dynamiclib', '-o', '@OUTPUT@', '-Wl,-all_load', '@INPUT1@', shared_libraries]
elif not get_option('static_bundle') # for pip and npm, on a machine without static libraries
    bundled_libraries = []
    bundle_inputs = fencelock_lib
    bundle_command = ['cp', '@INPUT@', '@OUTPUT@']
endif
fencelock_bundle = custom_target('libfencelock-bundle',
    output: 'libfencelock.so',
    input: bundle_inputs,
    depend_files: files('../src/client/fencelock.map'),
    command: bundle_command)
licences = [files('../LICENSE'), custom_target('licences',
    output: 'LICENSE.third-party',
    command: [files('native/licences'), bundled_libraries],
    depends: fencelock_bundle, # each link may take other versions
    capture: true)]
packages = []
subdir('python')
subdir('go')
subdir('node')
subdir('java')
alias_target('packages', packages)
