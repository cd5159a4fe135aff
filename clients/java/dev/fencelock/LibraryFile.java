package dev.fencelock;

import java.io.IOException;
import java.io.InputStream;
import java.lang.foreign.Arena;
import java.lang.foreign.Linker;
import java.lang.foreign.SymbolLookup;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;

/** Loads libfencelock from the jar. The system can only load a file, so each class loader unpacks its own copy. */
final class LibraryFile {
    static final boolean IS_WINDOWS = System.getProperty("os.name").startsWith("Windows");
    private static final String NAME = System.mapLibraryName("fencelock");
    /** The suffix of an empty file which says that the copy beside it may be deleted once no process uses it. */
    private static final String DISCARDED = ".discarded";

    private LibraryFile() {}

    static SymbolLookup load() {
        var error = new UnsatisfiedLinkError("cannot load Fencelock's native library from a temporary directory. If that is "
            + "read-only or mounted with noexec, start Java with -Dfencelock.tmpdir=DIRECTORY, for a writable directory "
            + "without noexec");
        for (String directory : directories()) {
            try (InputStream library = open()) {
                return loadFrom(Path.of(directory), library);
            } catch (IOException | IllegalArgumentException cause) {
                error.addSuppressed(cause);
            }
        }
        throw error;
    }

    /** Hardened servers mount /tmp with noexec, so the user's cache is the second choice. The locale may make it no path. */
    private static List<String> directories() {
        String chosen = System.getProperty("fencelock.tmpdir"), cache = System.getenv("XDG_CACHE_HOME");
        if (chosen != null)
            return List.of(chosen);
        if (cache == null || cache.isEmpty())
            cache = System.getProperty("user.home") + "/.cache";
        return List.of(System.getProperty("java.io.tmpdir"), cache + "/fencelock");
    }

    /** Only the jar of `make dist` has two libraries for Linux. Any other was built with this machine's C library. */
    private static InputStream open() {
        String system = System.getProperty("os.name").toLowerCase(Locale.ROOT).split(" ")[0];
        String platform = String.join("-", system, System.getProperty("os.arch"));
        String plain = String.join("/", "native", platform, NAME), musl = String.join("/", "native", platform, "musl", NAME);
        boolean needsMusl = LibraryFile.class.getResource(musl) != null
            && Linker.nativeLinker().defaultLookup().find("gnu_get_libc_version").isEmpty();
        InputStream library = LibraryFile.class.getResourceAsStream(needsMusl ? musl : plain);
        if (library == null)
            throw new UnsatisfiedLinkError("cannot load Fencelock's native library: this jar has none for " + platform);
        return library;
    }

    @SuppressWarnings("restricted")
    private static SymbolLookup loadFrom(Path directory, InputStream library) throws IOException {
        Files.createDirectories(directory);
        if (IS_WINDOWS)
            deleteDiscarded(directory);
        Path copy = Files.createTempFile(directory, null, NAME);
        try {
            try (var file = Files.newOutputStream(copy)) {
                library.transferTo(file);
            }
            return SymbolLookup.libraryLookup(copy, Arena.global());
        } finally {
            discard(copy);
        }
    }

    /** Removes the copy now, because a killed JVM could not. Windows cannot delete a loaded library, so a later start does. */
    private static void discard(Path copy) throws IOException {
        if (!copy.toFile().delete() && IS_WINDOWS)
            Files.createFile(Path.of(copy + DISCARDED));
    }

    private static void deleteDiscarded(Path directory) throws IOException {
        try (var markers = Files.newDirectoryStream(directory, "*" + NAME + DISCARDED)) {
            for (Path marker : markers) {
                Path copy = marker.resolveSibling(marker.getFileName().toString().replace(DISCARDED, ""));
                if (copy.toFile().delete() || Files.notExists(copy))
                    marker.toFile().delete();
            }
        }
    }
}
