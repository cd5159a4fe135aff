import com.sun.jna.Structure;
import java.lang.reflect.Field;
import java.util.Locale;
import java.util.Map;

/** Prints JNA's structures for ../conformance/layouts.py. */
public class Layouts {
    /** JNA has no public way to a field's size. */
    static Object member(Class<?> type, Object object, String name) throws ReflectiveOperationException {
        Field field = type.getDeclaredField(name);
        field.setAccessible(true);
        return field.get(object);
    }

    public static void main(String[] arguments) throws ReflectiveOperationException {
        for (Class<?> type : Class.forName("dev.fencelock.FencelockLibrary").getDeclaredClasses()) {
            if (!Structure.class.isAssignableFrom(type))
                continue;
            String name = "fl" + type.getSimpleName().replace("Native", "").replace("TlsOptions", "ClientTls")
                .replaceAll("[A-Z]", "_$0").toLowerCase(Locale.ROOT);
            Structure struct = Structure.newInstance(type.asSubclass(Structure.class));
            System.out.println(name + " " + struct.size());
            for (Object field : ((Map<?, ?>) member(Structure.class, struct, "structFields")).values())
                System.out.printf("%s.%s %s %s%n", name, member(field.getClass(), field, "name"),
                    member(field.getClass(), field, "offset"), member(field.getClass(), field, "size"));
        }
    }
}
