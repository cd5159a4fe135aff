package dev.fencelock;

import static dev.fencelock.FencelockLibrary.C;

import dev.fencelock.FencelockLibrary.OnDone;
import java.util.concurrent.CountDownLatch;
import java.util.logging.Logger;

/** Gives the library a callback that throws, and then uses the same client again. ProcessTest runs it. */
public class FailingCallback {
    public static void main(String[] endpoints) throws Exception {
        var logged = new CountDownLatch(1);
        Logger log = Logger.getLogger("dev.fencelock");
        log.setFilter(entry -> {
            System.out.println(entry.getMessage() + ": " + entry.getThrown());
            logged.countDown();
            return false;
        });
        var failing = Foreign.<OnDone>callback((_, _, _, _) -> {
            throw new StackOverflowError();
        });
        try (var client = new Client(endpoints[0])) {
            client.start(new Call(), (c, number, error) -> C.fl_describe_async(c, "a", 0, 0, failing, number, error));
            logged.await();
            client.describe("a");
        }
        log.setFilter(null); // This use keeps the logger, and so its filter, from being collected before now.
    }
}
