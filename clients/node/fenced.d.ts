import { FencelockError, Mode } from "./index";

export interface GrantedName {
  readonly name: string;
  readonly mode?: Mode;
  readonly slot?: number;
  /** The numbers of all permits that you hold in a semaphore. Use it instead of `slot` if you hold several. */
  readonly slots?: readonly number[];
}

/**
 * The lock name and token for a fenced transaction. Pass a Lock, or your own object with a name and token that you
 * received from another process. An Election is refused: use the lock of lead().
 */
export interface Grant extends GrantedName {
  readonly token: number | bigint;
  /** All names that the lock covers, if you locked several at once. */
  readonly members?: readonly GrantedName[];
}

export type Store = "postgresql" | "mysql" | "mariadb" | "sqlite";

/**
 * Returns the SQL that installs the fence in a database, for use in a migration. The text may contain several
 * statements, and is the same as the output of `fencelock fence STORE --no-delimiter`.
 */
export function kit(store: Store): string;

export interface ClaimOptions {
  /**
   * The name under which the database records the token. The default is the lock's name. If you hold several names or
   * semaphore permits, the default is one record for each of them.
   */
  resource?: string;
  /**
   * How many milliseconds to wait for another holder's transaction to end. The default is twice the client's TTL for
   * claim(), and Infinity for fenced().
   */
  wait?: number;
}

export interface FenceOptions extends ClaimOptions {
  /** The transaction's isolation level. The default is the connection's level. SQLite is always serializable. */
  isolation?: "read uncommitted" | "read committed" | "repeatable read" | "serializable";
}

/** The connection that fenced() passes to your callback. With mysql2, it always uses the promise API. */
export type FencedConnection<D> =
  D extends { promise(): infer P } ? FencedConnection<P>
    : D extends { getConnection(): Promise<infer C> } ? C
      : D extends { totalCount: number; connect(): Promise<infer C>; connect(callback: never): void } ? C
        : D;

/**
 * The result of fenced(). It is a promise, except with better-sqlite3, where fenced() and your callback are
 * synchronous.
 */
export type FencedResult<D, T> = D extends { pragma: unknown } ? T : Promise<Awaited<T>>;

/**
 * Runs `work` in a PostgreSQL, MySQL or SQLite transaction that fails if the lock's token is stale, and returns the
 * result of `work`.
 *
 * It begins the transaction, records (claims) the token in the database, calls `work`, and commits. (A shared lock's
 * token is checked, but not recorded.) If the token is stale, the call fails with LockLost before `work` runs. Any
 * error rolls the transaction back.
 *
 * `database` is a pg or mysql2 pool or connection, or a better-sqlite3 database. Only the connection that is passed
 * to `work` is protected, so the call fails if `work` uses the same pool and never that connection.
 */
export function fenced<D extends object, T>(
  database: D, lock: Grant | readonly Grant[], work: (connection: FencedConnection<D>) => T): FencedResult<D, T>;
export function fenced<D extends object, T>(
  database: D, lock: Grant | readonly Grant[], options: FenceOptions,
  work: (connection: FencedConnection<D>) => T): FencedResult<D, T>;

/** The result of claim(). It is a promise, except with better-sqlite3, which is synchronous even through Drizzle. */
export type ClaimResult<T> =
  T extends { pragma(source: never): unknown } | { run(query: never): { changes: number | bigint } } ? void : Promise<void>;

/**
 * Fences a transaction that you or your framework manage. It records the lock's token in the database, or fails with
 * LockLost if a later holder has already recorded a higher token. Call it before the first read, because earlier
 * reads may be outdated. Roll back after any error. On MySQL, claim first and once, with an array of all locks, or use
 * READ COMMITTED.
 *
 * Pass a Drizzle, Knex, Kysely, postgres.js 4, Prisma, Sequelize or TypeORM transaction. You can also pass a pg,
 * mysql2 or better-sqlite3 connection on which you have begun a transaction. With MikroORM, pass the EntityManager,
 * which the claim then clears. Always await the claim, or it fails.
 */
export function claim<T extends object>(transaction: T, lock: Grant | readonly Grant[], options?: ClaimOptions): ClaimResult<T>;
/**
 * Fences a transaction through a driver that claim() does not support directly. `execute` must run one SQL
 * statement, which has no parameters, in your transaction, and return the driver's result.
 */
export function claim<R>(
  execute: (sql: string) => R, lock: Grant | readonly Grant[], store: Store,
  options?: ClaimOptions): R extends PromiseLike<unknown> ? Promise<void> : void;

export interface RetryOptions {
  /**
   * Also retry a loss after a commit, or after the end of the block. Use it only for work that checks in its fenced
   * transaction whether it is done. Steps outside that transaction run again.
   */
  afterCommit?: boolean;
}

/**
 * Returns whether you can retry fenced work after this error, with a new lock and a new transaction. It is true if
 * the lock was lost, the claim timed out, the database aborted the transaction or is read-only, or a connection
 * failed.
 *
 * It is false for a LockLost if a fence of the block has committed or still may, or if the block may have run to its
 * end. In a chain of causes, the outermost LockLost decides. An AggregateError with a LockLost is retryable if all of
 * its errors are.
 *
 * A connection can break just after a commit, so retry only work that checks whether it is already done. Limit the
 * number of attempts, and wait between them.
 */
export function isRetryable(error: unknown, options: RetryOptions): boolean;
export function isRetryable(error: unknown): boolean;

/**
 * The fence cannot protect this transaction. `reason` is IN_TRANSACTION, NO_TRANSACTION, TRANSACTION_ENDED, BLOCKED, NO_KIT,
 * NOT_CLAIMED, OTHER_CONNECTION, PENDING_CHANGES, DETACHED_ENTITY or DRIVER_RECONNECTS.
 */
export class FenceError extends FencelockError {}
