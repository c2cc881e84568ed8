import { type Epoch, type NodeAddress, type ReplPeer } from '@undermoon/cluster-meta';
import type { RedisControlClient, ControlCredentials } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import {
  beginTakeover,
  progressOf,
  stepTakeover,
  type Takeover,
  type TakeoverEvent,
  yieldingOf,
} from './takeover.ts';
import { isKnownToHalf, witnessOf } from './witness.ts';
import { ProxyCalls } from './proxy-calls.ts';

/** What a takeover has to know about the cluster. */
export interface TakeoverView {
  /** How long a lease lasts; 0: this proxy knows of no leases. */
  readonly leaseMs: number;
  /** That of the newest metadata. */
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
  /** The proxy with the old master; null: it is not known. */
  readonly owner: ReplPeer | null;
  readonly onDone: () => void;
}

/** How long to wait between two questions to other proxies. */
const ASK_MS = 50;
/** How long another proxy may take to answer. It may have to wait for its own servers. */
const ANSWER_MS = 1000;
/**
 * Without leases a silent proxy might serve for ever, so it makes no sense to wait longer. This proxy may also have
 * been started just now.
 */
const SILENCE_MS = 500;
/** How long to wait between two looks at the replica. Usually it has everything already. */
const LOOK_MS = 5;
/** After so many looks the proxy of the old master is asked again. */
const LOOKS_PER_QUESTION = 50;

/** Takes one master over from another proxy. `core/lease/takeover.ts` decides. */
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
    this.#calls = new ProxyCalls(clock, ANSWER_MS, parts.controlCredentials);
    this.#epoch = epoch;
    this.#isByLease = leaseMs > 0;
    this.#state = beginTakeover(clock.monotonicMs(), this.#isByLease ? leaseMs : SILENCE_MS);
    // These promises never reject, because failures of proxies and servers are values.
    void this.#askOwner();
    void this.#askOthers();
  }

  get isDone(): boolean {
    return this.#state.phase === 'done';
  }

  /** Whether it belongs to the newest metadata. */
  get isOfNow(): boolean {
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
      await this.#demand(owner);
      if (this.#isIn('asking')) await this.#pause(ASK_MS);
    }
    for (let looks = 1; this.#isIn('copying'); looks++) {
      await this.#look();
      if (this.#isIn('copying')) await this.#pause(LOOK_MS);
      // The old master may have died before the replica got everything.
      if (looks % LOOKS_PER_QUESTION === 0) await this.#demand(owner);
    }
  }

  async #demand({ proxyAddress, nodeAddress }: ReplPeer): Promise<void> {
    const words = ['UMCTL', 'YIELD', `${this.#epoch}`, nodeAddress];
    const called = await this.#calls.call(proxyAddress, words);
    const answer = typeof called === 'string' ? { kind: called } : yieldingOf(called);
    this.#take({ kind: 'answered', at: this.#now(), answer });
  }

  async #look(): Promise<void> {
    const reply = await this.#parts.client.request(['INFO', 'replication']);
    const progress = reply.ok ? progressOf(reply.value) : { position: null, isRefilling: false };
    this.#take({ kind: 'looked', at: this.#now(), ...progress });
  }

  /** Makes sure that none of them renews the lease of the old owner. */
  async #askOthers(): Promise<void> {
    while (this.#isIn('asking')) {
      const others = this.#isByLease ? this.#parts.view().others : [];
      const asked = others.filter((address) => address !== this.#parts.owner?.proxyAddress);
      const words = ['UMCTL', 'WITNESS', '', `${this.#epoch}`];
      const answers = await Promise.all(asked.map((proxy) => this.#calls.call(proxy, words)));
      const isKnown = isKnownToHalf(answers.map(witnessOf), this.#epoch);
      this.#take({ kind: 'known', at: this.#now(), isKnown });
      if (this.#isIn('asking')) await this.#pause(ASK_MS);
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

  #take(event: TakeoverEvent): void {
    if (this.#isStopped || this.isDone) return;
    this.#state = stepTakeover(this.#state, event);
    if (!this.isDone) return;
    const { logger, client, owner, onDone } = this.#parts;
    const { outcome, since } = this.#state;
    const fields = { node: client.address, from: owner?.nodeAddress, outcome };
    const isSure = outcome === 'copied' || outcome === 'no-master';
    const tookMs = Math.round(event.at - since);
    logger[isSure ? 'info' : 'warn']({ ...fields, tookMs }, 'a replica takes over');
    this.#calls.retain([]);
    onDone();
  }
}
