import type { NodeAddress } from '@undermoon/cluster-meta';
import { PushFrames } from '../../backend/push-frames.ts';
import { type TrackingOptions, trackingCommands } from '../../session/tracking-options.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { Reservation, ReservationHolder } from '../../backend/dedicated-pool.ts';
import type { Client } from '../../request/proxy-context.ts';
import { askOver } from '../../backend/reply-text.ts';

export interface TrackedServerEvents {
  onPush(source: BackendConnection, frame: Buffer): void;
  /** The client may have missed an invalidation. Null: the connection is gone. */
  onGap(source: BackendConnection | null): void;
  /** This server cannot tell the client any more what changes there. */
  onFailure(reason: string): void;
}

/** How an attempt ended. An error of the server comes as its text. */
export type TrackingOutcome = 'on' | 'lost' | 'full' | { readonly refusal: string };

/**
 * The connections to one server that a client which tracks keys has for itself. Its commands go over `data`, so that
 * the server knows what the client has read. If another client gets the invalidations, the server sends them over a
 * second connection, `mailbox`, because `data` may speak the old protocol, which has no pushes.
 */
export class TrackedServer implements ReservationHolder {
  readonly address: NodeAddress;
  readonly #client: Client;
  readonly #events: TrackedServerEvents;
  #options: TrackingOptions;
  #data: Reservation | null = null;
  #mailbox: Reservation | null = null;
  /** The present or the last `data` connection. */
  #last: BackendConnection | null = null;
  /** The prefixes that the server has noted for `data`. */
  #prefixes: readonly string[] = [];
  #borrower: ReservationHolder | null = null;
  /** 'off': it is tried again; 'failed': whoever asked for tracking has to end it. */
  #state: 'off' | 'starting' | 'on' | 'failed' | 'retired' = 'off';
  #retryAtMs = 0;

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

  /** The connection may be lent to a command that waits on the server. */
  get isBlocking(): boolean {
    return this.#borrower?.isBlocking === true;
  }

  get timeoutMs(): number | null {
    return this.#borrower?.timeoutMs ?? null;
  }

  /** Makes the server track with these options. Calls `done` once, perhaps before it returns. */
  start(options: TrackingOptions, done: (outcome: TrackingOutcome) => void): void {
    this.#options = options;
    this.#state = 'starting';
    const finish = (outcome: TrackingOutcome): void => {
      if (this.#state === 'starting') this.#state = stateAfter(outcome);
      done(outcome);
    };
    const data = this.#takeData();
    if (data === null) finish('full');
    else if (options.redirect === 0) {
      this.#announce(data, 0, (outcome) => {
        this.#dropMailbox();
        finish(outcome);
      });
    } else this.#askMailbox(data, finish);
  }

  /** The connection for commands. While the server cannot be reached it refuses them. Null: there is none. */
  connection(): BackendConnection | null {
    if (this.#data === null && this.#client.context.clock.monotonicMs() >= this.#retryAtMs) {
      this.#renew();
    }
    return this.#data?.connection ?? this.#last;
  }

  lend(holder: ReservationHolder): Reservation | null {
    this.connection();
    if (this.#data !== null) this.#borrower = holder;
    return this.#data;
  }

  takeBack(holder: ReservationHolder, isBroken: boolean): void {
    if (this.#borrower !== holder) return;
    this.#borrower = null;
    if (!isBroken || this.#data === null) return;
    const data = this.#data;
    this.#lose(data, this.#client.context.clock.monotonicMs());
    this.#client.context.dedicated.drop(data);
  }

  speak(protocol: 2 | 3): void {
    if (this.#data === null) return;
    this.#data.protocol = protocol;
    askOver(this.#data.connection, ['HELLO', String(protocol)]);
  }

  /** The server serves no slots here any more, so the connections close when no reply is owed. */
  retire(): void {
    this.#state = 'retired';
    this.onTick();
  }

  end(): void {
    const { dedicated } = this.#client.context;
    if (this.#data !== null) dedicated.drop(this.#data);
    this.#data = null;
    this.#dropMailbox();
  }

  onTableChange(): void {
    this.#borrower?.onTableChange?.();
  }

  /** The pool calls it for each connection. */
  onTick(): void {
    this.#borrower?.onTick?.();
    const isIdle = this.#borrower === null && (this.#data?.connection.pending ?? 0) === 0;
    if (this.#state === 'retired' && isIdle) this.end();
  }

  /** Tries again what has failed. */
  retry(nowMs: number): void {
    if (this.#state === 'off' && nowMs >= this.#retryAtMs) this.#renew();
  }

  onLost(reservation: Reservation): void {
    const { options, clock } = this.#client.context;
    const wasReady = reservation.connection.state === 'ready';
    const nowMs = clock.monotonicMs();
    this.#lose(reservation, wasReady ? nowMs : nowMs + options.backendRetryDelayMs);
  }

  #lose(reservation: Reservation, retryAtMs: number): void {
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

  #renew(): void {
    if (this.#state === 'retired' || this.#state === 'failed') return;
    // The new connection turns tracking on before any read, so its own reads are safe. But keys that the client read
    // over others may have changed meanwhile.
    const hasGap = this.#options.isBroadcast || this.#options.redirect !== 0;
    this.start(this.#options, (outcome) => {
      if (outcome === 'full') this.#events.onFailure('no connection is left');
      else if (typeof outcome === 'object') this.#events.onFailure(outcome.refusal);
      else if (outcome === 'on' && hasGap) this.#events.onGap(this.#data?.connection ?? null);
    });
  }

  #takeData(): Reservation | null {
    this.#data ??= this.#take(this.#client.session.protocol);
    if (this.#data !== null) this.#last = this.#data.connection;
    return this.#data;
  }

  #take(protocol: 2 | 3): Reservation | null {
    const { context } = this.#client;
    const reservation = context.dedicated.take(this.address, protocol, this);
    if (reservation === null) return null;
    const { connection } = reservation;
    const onFrame = (frame: Buffer): void => this.#events.onPush(connection, frame);
    connection.takePushes(new PushFrames(context.options.outputBytesMax, onFrame));
    return reservation;
  }

  #askMailbox(data: Reservation, done: (outcome: TrackingOutcome) => void): void {
    this.#mailbox ??= this.#take(3);
    const mailbox = this.#mailbox;
    if (mailbox === null) {
      done('full');
      return;
    }
    askOver(mailbox.connection, ['CLIENT', 'ID'], (text) => {
      if (text === null || data !== this.#data) done('lost');
      else if (!text.startsWith(':')) done({ refusal: text });
      else this.#announce(data, Number(text.slice(1)), done);
    });
  }

  #announce(data: Reservation, redirect: number, done: (outcome: TrackingOutcome) => void): void {
    const options = this.#options;
    const commands = trackingCommands(options, redirect, this.#prefixes);
    let left = commands.length;
    let outcome: TrackingOutcome = 'on';
    for (const command of commands) {
      askOver(data.connection, command, (text) => {
        if (text === null) outcome = 'lost';
        else if (!text.startsWith('+')) outcome = { refusal: text };
        if (--left > 0) return;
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

function stateAfter(outcome: TrackingOutcome): 'on' | 'off' | 'failed' {
  if (outcome === 'on') return 'on';
  return outcome === 'lost' ? 'off' : 'failed';
}
