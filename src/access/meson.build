access_lib = static_library('fencelock-access', files(
    'credentials.c',
    'rules_file.c',
),
    include_directories: src_inc,
    dependencies: [core_dep, base_dep, openssl],
    pic: true)
access_dep = declare_dependency(
    link_with: access_lib,
    include_directories: src_inc,
    dependencies: [core_dep, base_dep, openssl])
