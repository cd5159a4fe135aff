// The functions of functions.c. They are no part of the package's interface.
import type * as api from "../index";

/** Identifies a native object. After the object is freed, its handle is treated like null. */
export type Handle = number;
type Maybe = Handle | null;
/** A public value whose mode is still a number. */
export type Raw<T> = Omit<T, "mode"> & { mode: number };
export type RawHolder = Raw<api.Holder> & { slot: number; slots: number[] };
export type RawMember = Raw<api.Member> & { slot: number; slots: number[] };
export interface RawError {
  code: number; retryAfter: number; reason: string; field: string; message: string; holder?: RawHolder;
}
export interface ClientSettings {
  name?: string; ttl: number; lockDelay?: number; timeout?: number; credential?: string; credentialFile?: string;
  hasTls: boolean; ca?: string; cert?: string; key?: string; serverName?: string;
}

/** Starts a request, whose answer is the event `done` of the listener. Returns the error if it cannot start. */
export type Request<Arguments extends unknown[]> = (client: Maybe, listener: number, ...rest: Arguments) => RawError | undefined;
/** The same for a request that cannot be cancelled. Returns a code, which is negative if it cannot start. */
export type Ending = (object: Maybe, listener: number) => number;

export interface Functions {
  newClient(listener: number, endpoints: string | undefined, settings: ClientSettings): Handle | RawError;
  clientState(client: Maybe): number;
  /** Delivers the pending events now. */
  dispatch(client: Maybe): void;
  keepAlive(client: Maybe, isNeeded: boolean): void;
  delayClose(client: Maybe, lock: Maybe): void;
  cancel(client: Maybe, listener: number): void;
  closeClient: Ending;
  freeClient(client: Maybe): void;

  /** Its answer is the lock's handle. */
  acquire: Request<[
    names: string | { name: string; mode: number; limit?: number }[], lockListener: number, mode: number, limit?: number,
    wait?: number, maxHold?: number, minHold?: number, fast?: boolean, value?: string, lease?: number, leaseId?: string,
    newestOnly?: boolean, take?: number, hasOnWaiter?: boolean,
  ]>;
  extend: Request<[lock: Maybe, lease: number]>;
  releaseLease: Request<[name: string, leaseId: string]>;
  forceRelease: Request<[name: string, token: number, reason: string]>;
  release: Ending;
  freeLock(lock: Maybe): void;
  lockToken(lock: Maybe): number;
  lockFastToken(lock: Maybe): number;
  lockRemaining(lock: Maybe): number;
  lockLostCause(lock: Maybe): number;
  lockLeaseId(lock: Maybe): string;
  lockMembers(lock: Maybe): RawMember[];
  lockProgress(lock: Maybe): void;

  describe: Request<[name: string, fast: boolean | undefined, waiters: number]>;
  listNames: Request<[prefix: string, fast: boolean | undefined, page: string, pageSize: number]>;
  history: Request<[name: string, ago: number, max: number]>;
  watch: Request<[name: string, isPrefix: boolean]>;
  observe: Request<[name: string]>;
  pauseWatch(client: Maybe, listener: number, isPaused: boolean): void;

  newElection(client: Maybe, listener: number, name: string, maxHold: number, value?: string): Handle | RawError;
  isLeader(election: Maybe, need: number): boolean;
  electionToken(election: Maybe): number;
  electionProgress(election: Maybe): void;
  resign: Ending;
  closeElection: Ending;
  freeElection(election: Maybe): void;

  errorText(code: number): string;
  lostCauseText(cause: number): string;
  lostCauseName(cause: number): api.Loss["cause"];
  newLeaseId(): string | undefined;
  idempotencyKey(name: string, workItem: string): string | undefined;
  /** The number of handles that are not freed yet. */
  countObjects(): number;
}

export interface Addon {
  start(deliver: (event: number, listener: number, number: number, first: any, second: any) => void, isMainThread: boolean): Functions;
  hasOtherAllocator: boolean;
}
