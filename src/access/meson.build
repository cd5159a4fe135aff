access_sources = files(
    'credentials.c',
    'document.c',
    'document_text.c',
    'rules_file.c',
)
access_lib = static_library('fencelock-access', access_sources,
    include_directories: src_inc,
    dependencies: [core_dep, base_dep, openssl],
    pic: true)
access_dep = declare_dependency(
    link_with: access_lib,
    include_directories: src_inc,
    dependencies: [core_dep, base_dep, openssl])
