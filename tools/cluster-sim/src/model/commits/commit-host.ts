// Runs the real `ShardSide` of a proxy, with its `Participant`, `Holds`, `Recovery` and `Retention`. It models
// `LocalHost`, the locks of the event loops and the relock of `ServerGate`. A key's number serves as its slot.

import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  DONE,
  LATER,
  type Request,
  type Response,
} from '@undermoon/proxy-core/internal/commands/atomic/messages';
import type { LocalMaster, ShardHost } from '@undermoon/proxy-core/internal/commands/atomic/ports';
import { ShardSide } from '@undermoon/proxy-core/internal/commands/atomic/shard-side';
import type { LockScope } from '@undermoon/proxy-core/internal/event-loop/key-locks';
import { type CancelTimer, getOrCreate } from '@undermoon/runtime';
import type { World } from '../../world.ts';
import { getKeyCluster } from '../dataset.ts';
import type { NodeModel } from '../node.ts';
import type { ProxyModel } from '../proxy.ts';
import { findShard, Links } from './links.ts';
import { StoreModel } from './store.ts';

const TICK_MS = 100;
/** The time for the other event loops to add a lock. */
const DRAIN_MS = 0.1;

/** A server and its gate. */
class MasterModel implements LocalMaster {
  readonly address: NodeAddress;
  readonly node: NodeModel;
  readonly store: StoreModel;
  relockedTenure: string | null = null;
  hasDroppedLocks = false;

  constructor(node: NodeModel, host: CommitHost, world: World) {
    this.address = node.server.address;
    this.node = node;
    this.store = new StoreModel(this, host, world);
  }

  get tenure(): string | null {
    const { proxy, term, isTrusted, server } = this.node;
    const isListed = proxy.meta?.nodes.some(
      ({ address, role }) => address === this.address && role === 'master',
    );
    return isListed === true ? `${term} ${isTrusted ? server.runId : null}` : null;
  }

  get isOpen(): boolean {
    return this.node.proxy.mayServe(this.node);
  }

  get isRelocked(): boolean {
    const { tenure } = this;
    return tenure === null ? !this.hasDroppedLocks : tenure === this.relockedTenure;
  }
}

export class CommitHost implements ShardHost {
  readonly links: Links;
  readonly logger: ShardHost['logger'];
  importEpoch = 0;
  readonly #proxy: ProxyModel;
  readonly #world: World;
  readonly #side: ShardSide;
  readonly #masters = new WeakMap<NodeModel, MasterModel>();
  readonly #locks = new Map<number, { readonly server: NodeAddress; readonly scope: LockScope }>();
  /** The writes of clients that wait for a lock. Each has chosen its server. */
  #waiting: { readonly node: NodeModel; readonly key: number; readonly send: () => void }[] = [];

  constructor(proxy: ProxyModel, world: World) {
    this.#proxy = proxy;
    this.#world = world;
    this.links = new Links(proxy, world);
    const describe = (fields: unknown, message: unknown): string =>
      `${proxy.address}: ${String(message)} ${JSON.stringify(fields)}`;
    const trace = (fields: unknown, message?: unknown): void => {
      if (message === 'recovered a transaction') world.transactions.recovered++;
      world.trace(() => describe(fields, message));
    };
    const error = (fields: unknown, message?: unknown): void =>
      world.fail('atomicity', describe(fields, message));
    this.logger = { info: trace, warn: trace, error };
    this.#side = new ShardSide(this, this.links);
    this.after(TICK_MS, () => this.#tick());
  }

  get nowMs(): number {
    return this.#proxy.process.monotonicMs();
  }

  get wallMs(): number {
    return Math.floor(this.#proxy.process.now());
  }

  /** Describes what is left of transactions in memory. */
  findUnfinished(): string | null {
    const [hold] = this.#side.holds.all.values();
    if (hold !== undefined)
      return `${hold.master.local.address} has ${hold.name} in the state ${hold.state}`;
    return this.#side.isWaiting ? `${this.#proxy.address} waits for a sync or a repair` : null;
  }

  /** UMCTL COMMIT. */
  handle(request: Request, reply: (response: Response) => void): void {
    this.#world.hasPromises = true;
    if (request.cluster !== this.#proxy.meta?.clusterName) return reply(LATER);
    // A coordinator evicts the keys of a part that may not have run. Here they stay, so that a skipped part is found.
    if (request.verb === 'run') return reply(DONE);
    this.#side.participant
      .handle(request)
      .then(reply, (error: unknown) =>
        this.logger.error({ error: String(error) }, `${request.verb} has failed`),
      );
  }

  /** Call it after a change of the routing table or of a permit. */
  onChange(): void {
    for (const { tag } of this.#proxy.meta?.nodes.flatMap(({ slots }) => slots) ?? [])
      if (tag.kind === 'importing') this.importEpoch = Math.max(this.importEpoch, tag.meta.epoch);
    this.#world.hasPromises = true;
    this.#side.holds.updateMasters();
  }

  /** Sends a client's write once the locks allow it. While the locks are not known, it fails. */
  whenUnlocked(node: NodeModel, key: number, send: () => void): void {
    if (this.isLocked(node.server.address, key)) this.#waiting.push({ node, key, send });
    else if (this.#getMaster(node).isRelocked) send();
  }

  isLocked(address: NodeAddress, key: number): boolean {
    return this.#locks
      .values()
      .some(
        ({ server, scope }) =>
          server === address && (scope.isWholeShard || scope.keys.includes(`${key}`)),
      );
  }

  mayHandOver({ server }: NodeModel, keys: readonly number[]): boolean {
    let isOver = false;
    this.#side.holds.awaitHandover(
      server.address,
      (slot) => keys.includes(slot),
      (result) => (isOver = result),
    );
    return isOver;
  }

  after(delayMs: number, callback: () => void): CancelTimer {
    return this.#proxy.process.after(delayMs, () => {
      this.#world.hasPromises = true;
      callback();
    });
  }

  listMasters(): LocalMaster[] {
    return Array.from(this.#proxy.nodes.values(), (node) => this.#getMaster(node));
  }

  findServer(slots: readonly number[]): NodeAddress | Response {
    const [node, ...others] = slots.map((key) => this.#proxy.route(key));
    if (node === undefined || others.includes(undefined)) return LATER;
    return others.every((other) => other === node) ? node.server.address : { status: 'spread' };
  }

  findShard(slot: number): number {
    return findShard(this.#world, slot);
  }

  listShards(): number[] {
    const keys = this.#world.keys.filter(
      (key) => getKeyCluster(key) === this.#proxy.meta?.clusterName,
    );
    return [...new Set(keys.map((key) => this.findShard(key)))];
  }

  addLock(server: NodeAddress, number: number, scope: LockScope, onDrained: () => void): void {
    this.#locks.set(number, { server, scope });
    this.after(DRAIN_MS, onDrained);
  }

  removeLock(number: number): void {
    this.#locks.delete(number);
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { node, key, send } of waiting) this.whenUnlocked(node, key, send);
  }

  openGate(server: NodeAddress, tenure: string): void {
    const master = this.#findMaster(server);
    if (master?.tenure !== tenure) return;
    master.relockedTenure = tenure;
    master.hasDroppedLocks = false;
  }

  closeGate(server: NodeAddress, hadLocks: boolean): void {
    const master = this.#findMaster(server);
    if (master === undefined) return;
    master.relockedTenure = null;
    master.hasDroppedLocks ||= hadLocks;
  }

  #findMaster(server: NodeAddress): MasterModel | undefined {
    const node = this.#proxy.nodes.get(server);
    return node && this.#getMaster(node);
  }

  #getMaster(node: NodeModel): MasterModel {
    return getOrCreate(this.#masters, node, () => new MasterModel(node, this, this.#world));
  }

  #tick(): void {
    this.after(TICK_MS, () => this.#tick());
    this.#checkHolds();
    this.#side.tick();
  }

  /** Checks that the published locks are those that the states of the holds call for. */
  #checkHolds(): void {
    const unclaimed = new Set(this.#locks.keys());
    for (const hold of this.#side.holds.all.values()) {
      const { name, state, lockNumber, lockedMs } = hold;
      const isLocked = unclaimed.delete(lockNumber);
      // An abort unlocks before it deletes the record.
      if (state === 'locking' || (state === 'prepared' && lockedMs > 0)) continue;
      if (state === 'ended' || isLocked === (state === 'committed'))
        this.#world.fail(
          'atomicity',
          `${name} is ${state} ${isLocked ? 'with' : 'without'} its lock`,
        );
    }
    if (unclaimed.size > 0)
      this.#world.fail('atomicity', `${this.#proxy.address} has a lock without a hold`);
  }
}
