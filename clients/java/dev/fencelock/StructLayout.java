package dev.fencelock;

import static dev.fencelock.FencelockLibrary.addressOf;
import static dev.fencelock.FencelockLibrary.text;

import com.sun.jna.Callback;
import com.sun.jna.Pointer;
import com.sun.jna.Structure.FieldOrder;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.RecordComponent;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/**
 * The offsets and sizes that the fields of a structure have in C, on a 64-bit platform. The test layouts_java compares
 * them with the C headers. A structure is a record. Long lists of options, which are only written, are classes with a
 * {@link FieldOrder} instead, so that their fields are set by name.
 *
 * <p>This class replaces JNA's Structure, which computes its layout again for each instance and registers its memory
 * with a Cleaner. That would take most of the CPU time of an acquire and release.
 */
final class StructLayout {
    /** The length of an array inside a structure. It is either a char array, which is read as a String, or reserved. */
    @Retention(RetentionPolicy.RUNTIME)
    @interface Length {
        int value();
    }

    private enum Kind {
        BYTE, INT, LONG, POINTER, CALLBACK, STRING, CHARS, STRUCT, RESERVED
    }

    private record Shape(Kind kind, int size, int alignment) {}

    record Slot(Field field, Kind kind, int offset, int size) {}

    private static final int POINTER_SIZE = 8;
    private static final Map<Class<?>, StructLayout> layouts = new ConcurrentHashMap<>();

    final List<Slot> slots = new ArrayList<>();
    final int size;
    private final int alignment;
    private final Constructor<?> constructor;

    private StructLayout(Class<?> type) throws NoSuchFieldException {
        constructor = type.getDeclaredConstructors()[0];
        constructor.setAccessible(true); // This saves the access check at each use.
        List<String> names = type.isRecord() ? Stream.of(type.getRecordComponents()).map(RecordComponent::getName).toList()
            : List.of(type.getAnnotation(FieldOrder.class).value());
        int end = 0, widest = 1;
        for (String name : names) {
            Field field = type.getDeclaredField(name);
            field.setAccessible(true);
            Shape shape = shapeOf(field);
            int offset = roundUp(end, shape.alignment);
            slots.add(new Slot(field, shape.kind, offset, shape.size));
            end = offset + shape.size;
            widest = Math.max(widest, shape.alignment);
        }
        alignment = widest;
        size = roundUp(end, alignment);
    }

    static StructLayout of(Class<?> type) {
        try {
            // computeIfAbsent() cannot be used, because a nested structure makes this method recursive.
            if (!layouts.containsKey(type))
                layouts.putIfAbsent(type, new StructLayout(type));
            return layouts.get(type);
        } catch (NoSuchFieldException e) {
            throw new AssertionError(e);
        }
    }

    /** Copies the structure and its strings from C to a new record. */
    Object read(Pointer origin) {
        ByteBuffer bytes = ByteBuffer.wrap(origin.getByteArray(0, size)).order(ByteOrder.nativeOrder());
        try {
            return constructor.newInstance(slots.stream().map(slot -> readField(origin, slot, bytes)).toArray());
        } catch (ReflectiveOperationException e) {
            throw new AssertionError(e);
        }
    }

    /** Copies the structure to {@code target}, and its strings to {@code memory}. */
    void write(Object struct, Pointer target, CallMemory memory) {
        ByteBuffer bytes = ByteBuffer.allocate(size).order(ByteOrder.nativeOrder());
        try {
            for (Slot slot : slots)
                writeField(struct, slot, bytes, memory);
        } catch (IllegalAccessException e) {
            throw new AssertionError(e);
        }
        target.write(0, bytes.array(), 0, size);
    }

    private static Shape shapeOf(Field field) {
        Class<?> type = field.getType();
        Length length = field.getAnnotation(Length.class);
        if (type == byte.class)
            return new Shape(Kind.BYTE, 1, 1);
        if (type == int.class)
            return new Shape(Kind.INT, Integer.BYTES, Integer.BYTES);
        if (type == long.class)
            return new Shape(Kind.LONG, Long.BYTES, Long.BYTES);
        if (type == Pointer.class)
            return new Shape(Kind.POINTER, POINTER_SIZE, POINTER_SIZE);
        if (type == String.class)
            return length != null ? new Shape(Kind.CHARS, length.value(), 1) : new Shape(Kind.STRING, POINTER_SIZE, POINTER_SIZE);
        if (Callback.class.isAssignableFrom(type))
            return new Shape(Kind.CALLBACK, POINTER_SIZE, POINTER_SIZE);
        if (type.isRecord())
            return new Shape(Kind.STRUCT, of(type).size, of(type).alignment);
        if (field.getName().equals("reserved") && type == int[].class)
            return new Shape(Kind.RESERVED, length.value() * Integer.BYTES, Integer.BYTES);
        if (field.getName().equals("reserved") && type == long[].class)
            return new Shape(Kind.RESERVED, length.value() * Long.BYTES, Long.BYTES);
        throw new AssertionError("unsupported type: " + field);
    }

    private static int roundUp(int offset, int alignment) {
        return (offset + alignment - 1) / alignment * alignment;
    }

    private static Object readField(Pointer origin, Slot slot, ByteBuffer bytes) {
        return switch (slot.kind) {
            case BYTE -> bytes.get(slot.offset);
            case INT -> bytes.getInt(slot.offset);
            case LONG -> bytes.getLong(slot.offset);
            case POINTER -> pointerTo(bytes.getLong(slot.offset));
            case STRING -> stringAt(bytes.getLong(slot.offset));
            case CHARS -> text(Arrays.copyOfRange(bytes.array(), slot.offset, slot.offset + slot.size));
            case STRUCT -> of(slot.field.getType()).read(origin.share(slot.offset));
            case RESERVED -> null;
            default -> throw new AssertionError("cannot read " + slot.field);
        };
    }

    private static void writeField(Object struct, Slot slot, ByteBuffer bytes, CallMemory memory) throws IllegalAccessException {
        Field field = slot.field;
        switch (slot.kind) {
            case BYTE -> bytes.put(slot.offset, field.getByte(struct));
            case INT -> bytes.putInt(slot.offset, field.getInt(struct));
            case LONG -> bytes.putLong(slot.offset, field.getLong(struct));
            case POINTER -> bytes.putLong(slot.offset, Pointer.nativeValue((Pointer) field.get(struct)));
            case CALLBACK -> bytes.putLong(slot.offset, Pointer.nativeValue(addressOf((Callback) field.get(struct))));
            case STRING -> bytes.putLong(slot.offset, Pointer.nativeValue(memory.putText((String) field.get(struct))));
            case RESERVED -> { }
            default -> throw new AssertionError("cannot write " + field);
        }
    }

    private static Pointer pointerTo(long address) {
        return address == 0 ? null : new Pointer(address);
    }

    private static String stringAt(long address) {
        return address == 0 ? null : new Pointer(address).getString(0, "UTF-8");
    }
}
