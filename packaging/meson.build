# Files for systemd, and an example configuration. systemd-sysusers creates the user in fencelock.sysusers.
units_dir = get_option('prefix') / 'lib' / 'systemd' / 'system'
foreach service : ['fencelockd.service', 'fencelock-backup.service', 'fencelock-placement.service']
    configure_file(input: 'systemd' / service + '.in', output: service,
        configuration: {'bindir': get_option('prefix') / get_option('bindir')},
        install: true,
        install_dir: units_dir)
endforeach
install_data('systemd/fencelock-backup.timer', 'systemd/fencelock-placement.timer', install_dir: units_dir)
install_data('systemd/fencelock.sysusers',
    rename: 'fencelock.conf',
    install_dir: get_option('prefix') / 'lib' / 'sysusers.d')
install_data('fencelockd.conf', 'monitoring/alerts.yaml', 'monitoring/dashboard.json',
    install_dir: get_option('datadir') / 'doc' / 'fencelock' / 'examples')
