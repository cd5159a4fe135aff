placement_sources = files('driver.c', 'guard.c', 'placement.c', 'replace.c', 'request.c')
placement_lib = static_library('fencelock-placement', placement_sources,
    include_directories: src_inc,
    dependencies: [identity_dep],
    pic: true)
placement_dep = declare_dependency(
    link_with: placement_lib,
    include_directories: src_inc,
    dependencies: [identity_dep])
