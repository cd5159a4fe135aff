/**
 * Stops the world. With -XX:-UseCountedLoopSafepoints, a thread in a counted loop does not stop for the garbage collector.
 * The collector waits for that thread, and all others have stopped.
 */
class Pause {
    static void spin(long nanoseconds) {
        long end = System.nanoTime() + nanoseconds;
        for (int i = 0; i < Integer.MAX_VALUE; i++)
            if (System.nanoTime() > end)
                return;
    }

    /** Returns when this thread has been paused for this long. */
    static void stopTheWorld(long nanoseconds) throws InterruptedException {
        for (int i = 0; i < 20_000; i++)
            spin(1000); // only compiled code does not stop
        long longest = 0;
        while (longest < nanoseconds) {
            var spinning = new Thread(() -> spin(nanoseconds + 1_000_000_000));
            spinning.start();
            new Thread(() -> {
                while (spinning.isAlive())
                    System.gc();
            }).start();
            while (spinning.isAlive()) {
                long before = System.nanoTime();
                Thread.sleep(1);
                longest = Math.max(longest, System.nanoTime() - before);
            }
        }
    }
}
