import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Collections;
import java.util.jar.JarFile;

/** Prints the public classes and members of the first jar on the class path. */
class Names {
    static Object names(Class<?>... types) {
        return Arrays.stream(types).map(Class::getSimpleName).toList();
    }

    static boolean isPublic(Class<?> type) {
        return type == null || Modifier.isPublic(type.getModifiers()) && isPublic(type.getEnclosingClass());
    }

    static void describe(Class<?> type) {
        String name = type.getName();
        for (Class<?> base = type; base != null && base != Object.class; base = base.getSuperclass()) {
            System.out.println(name + " is a " + base.getSimpleName());
            if (base.getName().startsWith("dev."))
                for (var implemented : base.getInterfaces())
                    System.out.println(name + " is a " + implemented.getSimpleName());
        }
        if (type.isEnum()) // a switch may name all constants
            System.out.println(name + " is one of " + Arrays.stream(type.getFields()).map(f -> f.getName()).toList());
        if (!type.isRecord()) // a record may gain a component, which changes its constructor
            for (var constructor : type.getConstructors())
                System.out.println(name + names(constructor.getParameterTypes()));
        for (var field : type.getFields())
            System.out.println(name + "." + field.getName() + " " + field.getType().getSimpleName());
        for (var method : type.getMethods())
            if (method.getDeclaringClass().getName().startsWith("dev."))
                System.out.println(name + "." + method.getName() + names(method.getParameterTypes())
                    + (Modifier.isStatic(method.getModifiers()) ? " static " : " ")
                    + method.getReturnType().getSimpleName() + " throws " + names(method.getExceptionTypes()));
    }

    public static void main(String[] arguments) throws Exception {
        try (var jar = new JarFile(System.getProperty("java.class.path").split(":")[0])) {
            for (var entry : Collections.list(jar.entries())) {
                if (!entry.getName().endsWith(".class"))
                    continue;
                String name = entry.getName().replace(".class", "").replace('/', '.');
                Class<?> type = Class.forName(name, false, ClassLoader.getSystemClassLoader());
                if (isPublic(type))
                    describe(type);
            }
        }
    }
}
