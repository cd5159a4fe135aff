# One page for each command, and one for the daemon, generated from --help. Meson needs the list of
# pages; tests/install compares this list with the commands of the tool.
man_pages = ['fencelock.1', 'fencelockd.8']
foreach command : ['access', 'acquire', 'backup', 'bench', 'cert', 'convert', 'credential', 'describe', 'dev', 'end-session', 'extend', 'fence', 'force-release', 'history', 'holds', 'init', 'kubernetes', 'ls', 'node', 'placement', 'release', 'restore',
    'run', 'sessions', 'setup', 'status', 'team', 'test-node', 'top', 'transfer-leader', 'waits', 'watch']
    man_pages += 'fencelock-' + command + '.1'
endforeach
man_dirs = []
foreach page : man_pages
    man_dirs += get_option('mandir') / 'man' + page.substring(-1)
endforeach
manual_pages = custom_target('man',
    command: [find_program('python3'), files('make_pages.py'), fencelock_tool, fencelockd, meson.project_version(),
        '@OUTDIR@'],
    output: man_pages,
    depend_files: 'make_pages.py',
    install: true,
    install_dir: man_dirs,
    build_by_default: true)
