# The applications of examples/, and the guide's pages on testing and watching them.
foreach name, arguments : {
    'application_django': [files('copied.py'), 'Django'],
    'application_spring': [files('copied.py'), 'Spring'],
    'application_recipes': [files('recipes.py')],
    'deployments_node': [files('deployments.py')],
    'installers_node': [files('installers.py')],
}
    test(name, python,
        args: arguments,
        env: python_environment,
        depends: [python_installed, java_package, node_package, frameworks_programs],
        suite: ['frameworks', 'long'], timeout: 1800)
endforeach
