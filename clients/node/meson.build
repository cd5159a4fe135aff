node_package = custom_target('node-package',
    output: 'package',
    input: fencelock_bundle,
    depend_files: files('README.md', 'errors.js', 'index.d.ts', 'index.js', 'native.js', 'package.json'),
    command: [files('build'), '@INPUT@', '@OUTPUT@'])
packages += node_package
