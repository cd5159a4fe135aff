import { FencelockError, Mode } from "./index";

export interface GrantedName {
  readonly name: string;
  readonly mode?: Mode;
  readonly slot?: number;
  /** Of several permits, instead of `slot`. */
  readonly slots?: readonly number[];
}

/** A Lock, an Election, or a name and token that another process sent. */
export interface Grant extends GrantedName {
  readonly token: number | bigint;
  /** All names of a set. */
  readonly members?: readonly GrantedName[];
}

export interface FenceOptions {
  /** What the lock protects. Default: each of its names, and the slots of a counted one. */
  resource?: string;
  /** Default: that of the connection. SQLite is always serializable. */
  isolation?: "read uncommitted" | "read committed" | "repeatable read" | "serializable";
}

/** The connection that the work gets. With mysql2 it is always one of the promise API. */
export type FencedConnection<D> =
  D extends { promise(): infer P } ? FencedConnection<P>
    : D extends { getConnection(): Promise<infer C> } ? C
      : D extends { totalCount: number; connect(): Promise<infer C>; connect(callback: never): void } ? C
        : D;

/** With better-sqlite3, the work and fenced() are synchronous. */
export type FencedResult<D, T> = D extends { pragma: unknown } ? T : Promise<Awaited<T>>;

/**
 * Runs `work` in a transaction that PostgreSQL, MySQL or SQLite refuses to a stale holder, and returns its result.
 *
 * It begins the transaction, claims the lock's token (a shared lock: checks it), calls `work`, and commits. Every error rolls
 * back. With a stale token it fails with LockLost, and does not call `work`. `database` is a pool or connection of pg or
 * mysql2, or a database of better-sqlite3. Only the connection that `work` gets is protected.
 */
export function fenced<D extends object, T>(
  database: D, lock: Grant | readonly Grant[], work: (connection: FencedConnection<D>) => T): FencedResult<D, T>;
export function fenced<D extends object, T>(
  database: D, lock: Grant | readonly Grant[], options: FenceOptions,
  work: (connection: FencedConnection<D>) => T): FencedResult<D, T>;

/** The fence cannot protect this transaction. `reason` is IN_TRANSACTION, TRANSACTION_ENDED or NO_KIT. */
export class FenceError extends FencelockError {}
