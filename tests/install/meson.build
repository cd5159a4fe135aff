# What `meson install` leaves behind, used by a stranger.
test('installed', python,
    args: [files('installed.py'), meson.project_build_root()],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd, fencelock_lib, fencelock_static_lib, manual_pages],
    suite: 'install', protocol: 'exitcode', timeout: 300)
test('contributor', python,
    args: [files('contributor.py')],
    env: rig_environment,
    depends: [fencelock_tool, unit_programs['client_contract'], fencelock_sim, explore],
    suite: ['install', 'tooling'], protocol: 'exitcode', timeout: 300)
test('monitoring', python,
    args: [files('monitoring.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'install', protocol: 'exitcode', timeout: 300)
test('loss_alert', python,
    args: [files('loss_alert.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'install', protocol: 'exitcode', timeout: 300)
kubernetes_types = custom_target('kubernetes-types',
    output: 'kubernetes-types',
    input: files('kubernetes/package.json', 'kubernetes/package-lock.json'),
    command: ['sh', '-ec', '''rm -rf "$0"; mkdir "$0"; cp "$@" "$0"; cd "$0"
        npm ci --prefer-offline --fetch-retries=5 --ignore-scripts --no-audit --no-fund --loglevel=error''', '@OUTPUT@', '@INPUT@'])
test('chart', python,
    args: [files('kubernetes/chart.py'), meson.project_source_root() / 'packaging/kubernetes', kubernetes_types],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'install', protocol: 'exitcode', timeout: 300)
test('kubernetes_jobs', python,
    args: [files('kubernetes/jobs.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: 'install', protocol: 'exitcode', timeout: 600)
test('kubernetes', python,
    args: [files('kubernetes/procedures.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd, fencelockd_previous],
    suite: ['install', 'long'], protocol: 'exitcode', timeout: 6000,
    is_parallel: false) # with a sixth of a core, Helm and the API server stall the nodes
test('kubernetes_access', python,
    args: [files('kubernetes/access.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: ['install', 'long'], protocol: 'exitcode', timeout: 3000)
test('kubernetes_failures', python,
    args: [files('kubernetes/failures.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: ['install', 'long'], protocol: 'exitcode', timeout: 3000)
test('kubernetes_denials', python,
    args: [files('kubernetes/denials.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: ['install', 'long'], protocol: 'exitcode', timeout: 1000)
test('kustomize', python,
    args: [files('kubernetes/kustomize.py')],
    env: rig_environment,
    suite: ['install', 'long'], protocol: 'exitcode', timeout: 600)
test('kubernetes_scheduling', python,
    args: [files('kubernetes/scheduling.py')],
    env: rig_environment,
    depends: [fencelock_tool, fencelockd],
    suite: ['install', 'long'], protocol: 'exitcode', timeout: 6000)
