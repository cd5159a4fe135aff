# core/ beside a second implementation of it.
model_property = executable('model_property', 'history.c', 'model.c', 'pair.c', 'property.c', 'trace.c',
    include_directories: src_inc, dependencies: [core_dep, asserting_dep])
test('model_property', model_property, suite: 'unit', protocol: 'exitcode', timeout: 120)
test('model_property_long', model_property, args: ['501', '60'], suite: ['unit', 'long'], protocol: 'exitcode', timeout: 120)
