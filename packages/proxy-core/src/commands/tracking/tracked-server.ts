import type { NodeAddress } from '@undermoon/cluster-meta';
import { PushFrames } from '../../backend/push-frames.ts';
import { type TrackingOptions, buildTrackingCommands } from '../../session/tracking-options.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type {
  DedicatedConnection,
  DedicatedConnectionHolder,
} from '../../backend/dedicated-pool.ts';
import type { KeyLock } from '../../event-loop/key-locks.ts';
import type { Client } from '../../request/context.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';

export interface TrackedServerEvents {
  onPush(source: BackendConnection, frame: Buffer): void;
  /** The client may have missed an invalidation. `source` is `null` if the connection was lost. */
  onGap(source: BackendConnection | null): void;
  /** Tracking on this server has failed permanently. */
  onFailure(reason: string): void;
}

/**
 * The result of enabling tracking. `lost` means that the connection failed, and `full` that no dedicated connection was
 * available. An object carries the server's error reply.
 */
export type TrackingOutcome = 'on' | 'lost' | 'full' | { readonly error: string };

/**
 * A tracking client's dedicated connections to one server. Commands use `data`, so that the server sees which keys
 * the client reads. With REDIRECT, invalidations arrive on a second connection, `mailbox`, because `data` may use
 * RESP2, which has no pushes.
 */
export class TrackedServer implements DedicatedConnectionHolder {
  readonly address: NodeAddress;
  readonly #client: Client;
  readonly #events: TrackedServerEvents;
  #options: TrackingOptions;
  /** The connection for the client's commands. `null` before the start, after a loss and after the end. */
  #data: DedicatedConnection | null = null;
  /** The RESP3 connection that receives the invalidations. `null` without REDIRECT, and after a loss. */
  #mailbox: DedicatedConnection | null = null;
  /** The current or most recent `data` connection. */
  #last: BackendConnection | null = null;
  /** The BCAST prefixes already registered on `data`. */
  #prefixes: readonly string[] = [];
  /** The blocking command or WATCH that is using `data`, or `null`. Ticks and table changes are passed on to it. */
  #borrower: DedicatedConnectionHolder | null = null;
  /**
   * `off` is retried automatically. `failed` is final, and the caller must end tracking. `retired` means that the
   * server has no slots left, so the connections close once they are idle.
   */
  #state: 'off' | 'starting' | 'on' | 'failed' | 'retired' = 'off';
  /** The monotonic time before which a lost connection is not reopened. */
  #retryAtMs = 0;
  /** The client ID of `mailbox` on the server, or 0. */
  #redirect = 0;

  constructor(
    client: Client,
    address: NodeAddress,
    options: TrackingOptions,
    events: TrackedServerEvents,
  ) {
    this.#client = client;
    this.address = address;
    this.#options = options;
    this.#events = events;
  }

  /** True while the connection is lent to a blocking command. */
  get isBlocking(): boolean {
    return this.#borrower?.isBlocking === true;
  }

  /** The timeout of that blocking command, or `null` if there is none. */
  get timeoutMs(): number | null {
    return this.#borrower?.timeoutMs ?? null;
  }

  onLock(lock: KeyLock, onHarmless: () => void): void {
    this.#borrower?.onLock?.(lock, onHarmless);
  }

  /** Enables tracking on the server. Calls `done` exactly once, possibly synchronously. */
  start(options: TrackingOptions, done: (outcome: TrackingOutcome) => void): void {
    this.#options = options;
    this.#state = 'starting';
    const finish = (outcome: TrackingOutcome): void => {
      if (this.#state === 'starting') this.#state = getNextState(outcome);
      done(outcome);
    };
    const data = this.#acquireData();
    if (data === null) finish('full');
    else if (options.redirect === 0) {
      this.#enableTracking(data, 0, (outcome) => {
        this.#dropMailbox();
        finish(outcome);
      });
    } else this.#enableWithMailbox(data, finish);
  }

  /**
   * Returns the connection for commands, switched to the client's database and server user, or `null` if there has
   * never been one. It rejects commands while the server is unreachable.
   */
  connection(): BackendConnection | null {
    if (this.#data === null && this.#client.context.clock.monotonicMs() >= this.#retryAtMs) {
      this.#reconnect();
    }
    const { context, session } = this.#client;
    return this.#data === null ? this.#last : context.dedicated.bind(this.#data, session.binding);
  }

  /** Lends `data` to a blocking command or WATCH, whose reads must be tracked too. Returns `null` if there is none. */
  lend(holder: DedicatedConnectionHolder): DedicatedConnection | null {
    // Reconnects if necessary, and switches to the client's database and user.
    this.connection();
    if (this.#data !== null) this.#borrower = holder;
    return this.#data;
  }

  /** Ends a loan. With `isBroken`, the connection is closed and treated as lost. */
  takeBack(holder: DedicatedConnectionHolder, isBroken: boolean): void {
    if (this.#borrower !== holder) return;
    this.#borrower = null;
    if (!isBroken || this.#data === null) return;
    const data = this.#data;
    this.#handleLoss(data, this.#client.context.clock.monotonicMs());
    this.#client.context.dedicated.drop(data);
  }

  /** Changes which of the following reads are tracked. The server keeps the keys that it tracks already. */
  switchMode({ isOptIn, isOptOut }: Pick<TrackingOptions, 'isOptIn' | 'isOptOut'>): void {
    const connection = this.connection();
    if (connection === null) return;
    const options = { ...this.#options, isOptIn, isOptOut };
    for (const command of buildTrackingCommands(options, this.#redirect, []))
      sendTextCommand(connection, command);
  }

  setProtocol(protocol: 2 | 3): void {
    if (this.#data === null) return;
    this.#data.protocol = protocol;
    sendTextCommand(this.#data.connection, ['HELLO', String(protocol)]);
  }

  /** Closes the connections once no replies are pending. Called when the server no longer serves any slots. */
  retire(): void {
    this.#state = 'retired';
    this.onTick();
  }

  end(): void {
    const { dedicated } = this.#client.context;
    // The pending commands of a client that has disconnected are not counted as failed.
    if (this.#data !== null) dedicated.drop(this.#data, this.#client.isClosed);
    this.#data = null;
    this.#dropMailbox();
  }

  onTableChange(): void {
    this.#borrower?.onTableChange?.();
  }

  /** Called by the pool once for each connection. */
  onTick(): void {
    this.#borrower?.onTick?.();
    const isIdle = this.#borrower === null && (this.#data?.connection.pending ?? 0) === 0;
    if (this.#state === 'retired' && isIdle) this.end();
  }

  /** Re-enables tracking after a lost connection, once the retry delay has passed. */
  retry(nowMs: number): void {
    if (this.#state === 'off' && nowMs >= this.#retryAtMs) this.#reconnect();
  }

  /** Called by the pool. An established connection may be reopened at once, a failed attempt only after a delay. */
  onLost(reservation: DedicatedConnection): void {
    const { options, clock } = this.#client.context;
    const wasReady = reservation.connection.state === 'ready';
    const nowMs = clock.monotonicMs();
    this.#handleLoss(reservation, wasReady ? nowMs : nowMs + options.backendRetryDelayMs);
  }

  /** Forgets a lost connection and schedules a retry. If tracking was on, the client's whole cache is invalidated. */
  #handleLoss(reservation: DedicatedConnection, retryAtMs: number): void {
    if (reservation === this.#data) {
      this.#data = null;
      this.#prefixes = [];
    } else if (reservation === this.#mailbox) this.#mailbox = null;
    else return;
    const wasOn = this.#state === 'on';
    if (this.#state !== 'retired' && this.#state !== 'failed') this.#state = 'off';
    this.#retryAtMs = retryAtMs;
    if (wasOn) this.#events.onGap(null);
  }

  /** Handles the outcome of a start for which the client has not waited. */
  onLateStart(outcome: TrackingOutcome): void {
    // The new connection enables tracking before its first read, so its own reads are safe. Keys that were read
    // over other connections may have changed in the meantime.
    const hasGap = this.#options.isBroadcast || this.#options.redirect !== 0;
    if (outcome === 'full') this.#events.onFailure('dedicated connection limit reached');
    else if (typeof outcome === 'object') this.#events.onFailure(outcome.error);
    else if (outcome === 'on' && hasGap) this.#events.onGap(this.#data?.connection ?? null);
  }

  #reconnect(): void {
    if (this.#state === 'retired' || this.#state === 'failed') return;
    this.start(this.#options, (outcome) => this.onLateStart(outcome));
  }

  #acquireData(): DedicatedConnection | null {
    this.#data ??= this.#acquire(this.#client.session.protocol);
    if (this.#data !== null) this.#last = this.#data.connection;
    return this.#data;
  }

  /** Reserves a connection in database 0 and listens for its pushes. Returns `null` if the pool is at its limit. */
  #acquire(protocol: 2 | 3): DedicatedConnection | null {
    const { context } = this.#client;
    const reservation = context.dedicated.acquire(this.address, protocol, 0, this);
    if (reservation === null) return null;
    const { connection } = reservation;
    const onFrame = (frame: Buffer): void => this.#events.onPush(connection, frame);
    connection.setPushHandler(new PushFrames(context.options.outputBytesMax, onFrame));
    return reservation;
  }

  #enableWithMailbox(data: DedicatedConnection, done: (outcome: TrackingOutcome) => void): void {
    this.#mailbox ??= this.#acquire(3);
    const mailbox = this.#mailbox;
    if (mailbox === null) {
      done('full');
      return;
    }
    sendTextCommand(mailbox.connection, ['CLIENT', 'ID'], (text) => {
      // `null` means that the mailbox was lost. `data` may also have been lost in the meantime.
      if (text === null || data !== this.#data) done('lost');
      else if (!text.startsWith(':')) done({ error: text });
      else this.#enableTracking(data, Number(text.slice(1)), done);
    });
  }

  /** Sends CLIENT TRACKING on `data`. `redirect` is the server's client ID of the mailbox, or 0 without one. */
  #enableTracking(
    data: DedicatedConnection,
    redirect: number,
    done: (outcome: TrackingOutcome) => void,
  ): void {
    const options = this.#options;
    this.#redirect = redirect;
    const commands = buildTrackingCommands(options, redirect, this.#prefixes);
    let remaining = commands.length;
    let outcome: TrackingOutcome = 'on';
    for (const command of commands) {
      sendTextCommand(data.connection, command, (text) => {
        if (text === null) outcome = 'lost';
        else if (!text.startsWith('+')) outcome = { error: text };
        if (--remaining > 0) return;
        if (outcome === 'on') this.#prefixes = options.prefixes;
        done(outcome);
      });
    }
  }

  #dropMailbox(): void {
    if (this.#mailbox !== null) this.#client.context.dedicated.drop(this.#mailbox);
    this.#mailbox = null;
  }
}

function getNextState(outcome: TrackingOutcome): 'on' | 'off' | 'failed' {
  if (outcome === 'on') return 'on';
  return outcome === 'lost' ? 'off' : 'failed';
}
