# The kit and its guards under the migration tools and Django's views, on Debian's PostgreSQL or on the newest.
foreach name, run : {
    'migrations_current': ['migrating.py', 'current'],
    'migrations_blocks': ['blocks.py', 'debian'],
    'django_admin': ['admin_site.py', 'debian'],
    'django_rest_framework': ['rest_views.py', 'debian'],
    'database_tools': ['database_tools.py', 'debian'],
}
    test(name, python,
        args: files(run[0]),
        env: node_environment + {'POSTGRESQL': run[1], 'PYTHONPATH': python_installed.full_path()},
        depends: [fencelock_tool, fencelockd, python_installed, node_installed],
        suite: ['frameworks', 'long'], timeout: 1800)
endforeach
