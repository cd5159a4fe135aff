# The package on current frameworks.
node_transactions = meson.project_source_root() / 'tests/fence/transactions'
node_player = ['node', node_transactions / 'node/player.js']
node_cases = {
    'fenced_node': [node_transactions / 'play.py', 'fenced', 'node', node_player],
    'claim_node': [node_transactions / 'play.py', 'claim', 'node', node_player],
    'round_trips_node_frameworks': [node_transactions / 'play.py', 'trips', 'node', node_player],
    'pgpool_node_frameworks': [node_transactions / 'play.py', 'pgpool', 'node', node_player],
    'connections_node': [node_transactions / 'node/connections.py', node_player],
}
foreach name, arguments : node_cases
    test(name, python,
        args: [files('runtime.py'), python.full_path(), arguments],
        env: node_environment + {'PYTHONPATH': node_transactions, 'NODE_FRAMEWORKS': '1'},
        depends: [node_installed, frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach

# The other servers that speak MySQL's protocol.
foreach server : ['mysql', 'current_mariadb']
    foreach name : ['claim_node', 'connections_node']
        test(name + '_' + server, python,
            args: [files('runtime.py'), python.full_path(), node_cases[name]],
            env: node_environment + {'PYTHONPATH': node_transactions, 'MYSQL_SERVER': server, 'ONLY': '_mysql.'},
            depends: [node_installed, frameworks_programs],
            suite: ['fence', 'long'], timeout: 900)
    endforeach
endforeach

foreach file, classes : {
    'recipes.py': ['Pg', 'Drizzle', 'Kysely', 'Prisma7', 'Prisma8', 'Typeorm', 'Sequelize', 'Knex', 'Postgres4',
        'MikroOrm', 'MikroOrmEntities', 'Types'],
    'failing_over.py': ['Drivers'],
    'schedulers.py': ['NodeCron', 'Nest'],
}
    foreach class : classes
        test(class.to_lower() + '_node', python,
            args: [files(file), class],
            env: node_environment,
            depends: [node_installed, frameworks_programs],
            suite: ['frameworks', 'long'], timeout: 900)
    endforeach
endforeach
