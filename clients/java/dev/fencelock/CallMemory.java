package dev.fencelock;

import com.sun.jna.Native;
import com.sun.jna.Pointer;
import dev.fencelock.FencelockLibrary.ErrorInfo;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;

/**
 * Native memory for the arguments of one call to the C library. Close it as soon as the function returns, because the
 * library copies whatever it needs later.
 */
final class CallMemory implements AutoCloseable {
    private static final int ERROR_SIZE = StructLayout.of(ErrorInfo.class).size;

    private final List<Pointer> blocks = new ArrayList<>();

    /** Allocates a zeroed {@link ErrorInfo}, which the C function fills in if it fails. */
    Pointer newError() {
        return allocate(ERROR_SIZE);
    }

    /** Copies the text to native memory as a C string. Returns null if the text is null. */
    Pointer putText(String text) {
        if (text == null)
            return null;
        byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
        Pointer copy = allocate(bytes.length + 1L);
        copy.write(0, bytes, 0, bytes.length);
        return copy;
    }

    Pointer put(Object struct) {
        return putAll(List.of(struct));
    }

    /** Copies one or more structures of the same type to native memory, as a C array. */
    Pointer putAll(List<?> structs) {
        StructLayout layout = StructLayout.of(structs.get(0).getClass());
        Pointer array = allocate((long) structs.size() * layout.size);
        for (int i = 0; i < structs.size(); i++)
            layout.write(structs.get(i), array.share((long) i * layout.size), this);
        return array;
    }

    @Override
    public void close() {
        for (Pointer block : blocks)
            Native.free(Pointer.nativeValue(block));
        blocks.clear();
    }

    private Pointer allocate(long size) {
        long address = Native.malloc(size);
        if (address == 0)
            throw new OutOfMemoryError("cannot allocate " + size + " bytes of native memory");
        var block = new Pointer(address);
        blocks.add(block);
        block.clear(size);
        return block;
    }
}
