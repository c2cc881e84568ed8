import { type Epoch, type NodeAddress, type ReplPeer } from '@undermoon/cluster-meta';
import type { RedisControlClient, ControlCredentials } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import {
  beginTakeover,
  parseProgress,
  stepTakeover,
  type Takeover,
  type TakeoverEvent,
  parseYieldReply,
} from './takeover.ts';
import { isKnownToHalf, parseWitness } from './witness.ts';
import { ProxyCalls } from './proxy-calls.ts';

/** The cluster state that a takeover depends on. */
export interface TakeoverView {
  /** The lease duration, or 0 if leases are disabled. */
  readonly leaseMs: number;
  /** The epoch of the newest metadata. */
  readonly epoch: Epoch;
  /** The other proxies of the cluster. They could renew the lease of the old owner. */
  readonly others: readonly NodeAddress[];
}

export interface TakeoverParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly controlCredentials?: ControlCredentials | null;
  readonly view: () => TakeoverView;
  /** The connection to the replica that is to become the master. */
  readonly client: RedisControlClient;
  /** The old master and its proxy, or `null` if unknown. */
  readonly owner: ReplPeer | null;
  readonly onDone: () => void;
}

/** Delay between requests to other proxies. */
const REQUEST_INTERVAL_MS = 50;
/** Reply timeout for other proxies, which may have to wait for their own servers. */
const REPLY_TIMEOUT_MS = 1000;
/**
 * Time to wait for an unresponsive owner without leases. It might serve forever, so waiting longer gains nothing.
 * This also applies if this proxy has just started.
 */
const SILENCE_MS = 500;
/** Interval between polls of the replica. It has usually caught up already. */
const POLL_INTERVAL_MS = 5;
/** Number of replica polls between requests to the old master's proxy. */
const POLLS_PER_REQUEST = 50;

/** Takes over one master from another proxy, driven by the state machine in takeover.ts. */
export class TakeoverRunner {
  readonly #parts: TakeoverParts;
  readonly #calls: ProxyCalls;
  readonly #epoch: Epoch;
  readonly #isByLease: boolean;
  #state: Takeover;
  #isStopped = false;

  constructor(parts: TakeoverParts) {
    const { clock, view } = parts;
    const { epoch, leaseMs } = view();
    this.#parts = parts;
    this.#calls = new ProxyCalls(clock, REPLY_TIMEOUT_MS, parts.controlCredentials);
    this.#epoch = epoch;
    this.#isByLease = leaseMs > 0;
    this.#state = beginTakeover(clock.monotonicMs(), this.#isByLease ? leaseMs : SILENCE_MS);
    // These never reject: failures of proxies and servers are returned as results.
    void this.#askOwner();
    void this.#askOthers();
  }

  get isDone(): boolean {
    return this.#state.phase === 'done';
  }

  /** True if this takeover is for the newest metadata. */
  get isCurrent(): boolean {
    return this.#epoch === this.#parts.view().epoch;
  }

  stop(): void {
    this.#isStopped = true;
    this.#calls.retain([]);
  }

  async #askOwner(): Promise<void> {
    const { owner } = this.#parts;
    if (owner === null) return;
    while (this.#isIn('asking')) {
      await this.#requestYield(owner);
      if (this.#isIn('asking')) await this.#pause(REQUEST_INTERVAL_MS);
    }
    for (let polls = 1; this.#isIn('copying'); polls++) {
      await this.#pollReplica();
      if (this.#isIn('copying')) await this.#pause(POLL_INTERVAL_MS);
      // The old master may have died before the replica caught up.
      if (polls % POLLS_PER_REQUEST === 0) await this.#requestYield(owner);
    }
  }

  async #requestYield({ proxyAddress, nodeAddress }: ReplPeer): Promise<void> {
    const args = ['UMCTL', 'YIELD', `${this.#epoch}`, nodeAddress];
    const called = await this.#calls.call(proxyAddress, args);
    const answer = typeof called === 'string' ? { kind: called } : parseYieldReply(called);
    this.#dispatch({ kind: 'answered', at: this.#now(), answer });
  }

  async #pollReplica(): Promise<void> {
    const reply = await this.#parts.client.request(['INFO', 'replication']);
    const progress = reply.ok ? parseProgress(reply.value) : { position: null, isRefilling: false };
    this.#dispatch({ kind: 'looked', at: this.#now(), ...progress });
  }

  /** Waits until the other proxies can no longer renew the old owner's lease. */
  async #askOthers(): Promise<void> {
    while (this.#isIn('asking')) {
      const others = this.#isByLease ? this.#parts.view().others : [];
      const asked = others.filter((address) => address !== this.#parts.owner?.proxyAddress);
      const args = ['UMCTL', 'WITNESS', '', `${this.#epoch}`];
      const replies = await Promise.all(asked.map((proxy) => this.#calls.call(proxy, args)));
      const isKnown = isKnownToHalf(replies.map(parseWitness), this.#epoch);
      this.#dispatch({ kind: 'known', at: this.#now(), isKnown });
      if (this.#isIn('asking')) await this.#pause(REQUEST_INTERVAL_MS);
    }
  }

  #isIn(phase: Takeover['phase']): boolean {
    return !this.#isStopped && this.#state.phase === phase;
  }

  #now(): number {
    return this.#parts.clock.monotonicMs();
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#parts.clock.after(ms, resolve);
    });
  }

  #dispatch(event: TakeoverEvent): void {
    if (this.#isStopped || this.isDone) return;
    this.#state = stepTakeover(this.#state, event);
    if (!this.isDone) return;
    const { logger, client, owner, onDone } = this.#parts;
    const { outcome, since } = this.#state;
    const fields = { node: client.address, from: owner?.nodeAddress, outcome };
    const isComplete = outcome === 'copied' || outcome === 'no-master';
    const tookMs = Math.round(event.at - since);
    logger[isComplete ? 'info' : 'warn']({ ...fields, tookMs }, 'promoting replica');
    this.#calls.retain([]);
    onDone();
  }
}
