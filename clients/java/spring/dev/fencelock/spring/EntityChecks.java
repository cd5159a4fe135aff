package dev.fencelock.spring;

import dev.fencelock.FenceException;

/** Runs the checks of entities, which rely on the application's own types and on Hibernate's SPI, and so can fail. */
final class EntityChecks {
    private EntityChecks() {}

    /** Runs a check, and turns an unexpected error into CANNOT_WATCH. */
    static void run(Runnable check) {
        try {
            check.run();
        } catch (FenceException finding) {
            throw finding;
        } catch (RuntimeException | LinkageError | StackOverflowError error) {
            throw cannotWatch(error);
        }
    }

    static FenceException cannotWatch(Throwable error) {
        return new FenceException("CANNOT_WATCH", "cannot check whether a claim loses changes to entities, with Hibernate "
            + org.hibernate.Version.getVersionString() + ": " + error + ". If this release or mapping cannot be checked, call "
            + "Fence.claim(connection) and EntityManager.clear() before you load any entity", error);
    }
}
