# The recipes with a read replica that is behind.
foreach release : ['3.11', '3.15']
    test('read_replica_python_' + release, python,
        args: [files('../python/environment.py'), release, python.full_path(), files('in_python.py')],
        env: python_environment,
        depends: [python_installed, frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach

# The arguments, and the package.
foreach name, program : {
    'boot3': [[files('in_java.py'), 'Boot3'], java_package],
    'boot4': [[files('in_java.py'), 'Boot4'], java_package],
    'go': [files('in_go.py'), []],
    'node': [files('in_node.py'), node_installed],
}
    test('read_replica_' + name, python,
        args: program[0],
        env: node_environment,
        depends: [program[1], frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach
