/// <reference lib="esnext.disposable" />

/**
 * A temporary Fencelock node for your application's tests. It looks for the program `fencelock` in the directory
 * FENCELOCK_BIN, in the package fencelock-server, and on your PATH. To use a node that is already running, set
 * FENCELOCK_TEST_NODE=HOST:PORT.
 */
export class TestNode {
  private constructor();
  static start(): Promise<TestNode>;

  /** The node's address, which you can pass to `new Client()`. */
  readonly endpoints: string;

  /** Makes a lock busy: another client holds it until free(). */
  hold(name: string): Promise<void>;
  free(name: string): Promise<void>;

  /** Takes a lock from its holders, and ends its minimum hold. The holders are notified a moment later. */
  lose(name: string): Promise<void>;

  /**
   * Ends all locks, leases and minimum holds, so that the next test starts clean. With FENCELOCK_TEST_NODE, reset()
   * and close() end only the locks that this process has taken since start().
   */
  reset(): Promise<void>;

  /** Stops the node and deletes its data. This also happens automatically when the process exits. */
  close(): Promise<void>;
  /** Closes the node at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}
