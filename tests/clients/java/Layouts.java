package dev.fencelock;

import java.util.Locale;

/** Prints the offsets and sizes that the package uses, for ../conformance/layouts.py. */
public class Layouts {
    public static void main(String[] arguments) {
        for (Class<?> type : FencelockLibrary.class.getDeclaredClasses()) {
            if (type.isInterface())
                continue;
            String name = "fl" + type.getSimpleName().replace("Native", "").replace("TlsOptions", "ClientTls")
                .replaceAll("[A-Z]", "_$0").toLowerCase(Locale.ROOT);
            StructLayout layout = StructLayout.of(type);
            if (layout.slots.size() != type.getDeclaredFields().length)
                throw new AssertionError(name + " has a field that its @FieldOrder lacks");
            System.out.println(name + " " + layout.size);
            for (StructLayout.Slot slot : layout.slots)
                System.out.printf("%s.%s %s %s%n", name, slot.field().getName(), slot.offset(), slot.size());
        }
    }
}
