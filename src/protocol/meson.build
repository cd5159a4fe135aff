protocol_sources = files(
    'calls.c',
    'check_cluster.c',
    'client_counts.c',
    'expiry.c',
    'feature.c',
    'loss_line.c',
    'loss_verdict.c',
    'message.c',
    'page.c',
    'settings_report.c',
    'unapplied.c',
    'wire.c',
)
protocol_lib = static_library('fencelock-protocol', protocol_sources,
    include_directories: src_inc,
    dependencies: [core_dep, proto_dep],
    pic: true)
protocol_dep = declare_dependency(
    link_with: protocol_lib,
    include_directories: src_inc,
    dependencies: [core_dep, proto_dep])
