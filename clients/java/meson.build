java_package = custom_target('java-package',
    output: 'package',
    input: fencelock_bundle,
    depend_files: files('pom.xml', 'dev/fencelock/Client.java', 'dev/fencelock/ClientOptions.java',
        'dev/fencelock/Description.java', 'dev/fencelock/Election.java', 'dev/fencelock/ElectionOptions.java',
        'dev/fencelock/FencelockException.java', 'dev/fencelock/FencelockLibrary.java', 'dev/fencelock/Handle.java',
        'dev/fencelock/Holder.java', 'dev/fencelock/InvalidArgument.java', 'dev/fencelock/Lock.java',
        'dev/fencelock/LockLost.java', 'dev/fencelock/LockOptions.java', 'dev/fencelock/LockTimeout.java',
        'dev/fencelock/Mode.java', 'dev/fencelock/NameInfo.java', 'dev/fencelock/PermissionDenied.java',
        'dev/fencelock/Tier.java', 'dev/fencelock/Unavailable.java'),
    command: [files('build'), '@INPUT@', '@OUTPUT@'])
packages += java_package
