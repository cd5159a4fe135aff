assets = custom_target('assets',
    input: ['dashboard/index.html', 'dashboard/style.css', 'dashboard/app.js', 'dashboard/views.js', 'dashboard/plot.js',
        'dashboard/page.js', 'dashboard/feed.js', 'dashboard/deadlocks.js', 'dashboard/failures.js', 'dashboard/teams.js',
        'dashboard/icon.svg'],
    output: 'assets_data.c',
    command: [files('../../scripts/embed'), 'assets', '@INPUT@'],
    capture: true)
http_lib = static_library('fencelock-http', [assets, files(
    'json.c',
    'metrics.c',
    'server.c',
    'site.c',
)],
    include_directories: src_inc,
    implicit_include_directories: false, # its limits.h is not the system's
    dependencies: [gateway_dep, net_dep, llhttp, jansson])
http_dep = declare_dependency(
    link_with: http_lib,
    include_directories: src_inc,
    dependencies: [gateway_dep, net_dep, llhttp, jansson])
