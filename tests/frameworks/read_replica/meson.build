# The recipes with a read replica that is behind.
test('read_replica_python', python,
    args: [files('../python/environment.py'), 'current', python.full_path(), files('in_python.py')],
    env: python_environment,
    depends: [python_installed, frameworks_programs],
    suite: ['frameworks', 'long'], timeout: 900)

# The arguments, and the package.
foreach name, program : {
    'go': [files('in_go.py'), []],
    'java': [files('in_java.py'), java_package],
    'node': [files('in_node.py'), node_installed],
}
    test('read_replica_' + name, python,
        args: program[0],
        env: node_environment,
        depends: [program[1], frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 900)
endforeach
