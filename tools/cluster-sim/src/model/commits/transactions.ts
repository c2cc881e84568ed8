// Clients that send transactions across shards, which the real `Attempt` coordinates, and the rule `atomicity`.

import { Attempt } from '@undermoon/proxy-core/internal/commands/atomic/attempt';
import { type Plan, Share } from '@undermoon/proxy-core/internal/commands/atomic/plan';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import type { SeededRandom } from '../../engine/index.ts';
import type { World } from '../../world.ts';
import { getKeyCluster } from '../dataset.ts';
import type { NodeModel } from '../node.ts';
import type { ProxyModel } from '../proxy.ts';
import { findShard } from './links.ts';
import { encodeAppend } from './store.ts';

const INTERVAL_MS = { low: 10, high: 90 };
const COMMON = {
  database: 0,
  protocol: 2,
  hasScripts: false,
  user: null,
  isRead: false,
  isTransaction: true,
  lentBytesMax: Infinity,
  patienceMs: 1000,
} as const;

interface Transaction {
  readonly keys: readonly number[];
  /** What its client has been told. */
  outcome: 'unknown' | 'committed' | 'failed';
}

export class Transactions {
  /** The decisions that participants have made without their coordinator. */
  recovered = 0;
  /** The records that servers have evicted. */
  evicted = 0;
  /** The parts that have run again after a power loss. */
  repeated = 0;
  readonly #world: World;
  readonly #all: Transaction[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  get acknowledged(): number {
    return this.#all.filter(({ outcome }) => outcome === 'committed').length;
  }

  start(random: SeededRandom): void {
    const { queue, proxies, isWriting } = this.#world;
    queue.after(random.between(INTERVAL_MS.low, INTERVAL_MS.high), () => this.start(random));
    const first = random.pick(this.#world.keys);
    const cluster = getKeyCluster(first);
    const active = proxies.filter(
      ({ process, meta }) => process.isActive && meta?.clusterName === cluster,
    );
    if (!isWriting || active.length === 0) return;
    const near = this.#world.keys.filter((key) => getKeyCluster(key) === cluster);
    const keys = [...new Set([first, random.pick(near), random.pick(near)])];
    const plan = this.#plan(keys, random.chance(0.3));
    if (plan.shares.length < 2) return;
    const transaction: Transaction = { keys, outcome: 'unknown' };
    this.#all.push(transaction);
    const contended = plan.shares.filter(() => random.chance(0.3)).map(({ shard }) => shard);
    this.#coordinate(random.pick(active), transaction, plan, new Set(contended));
  }

  /** Describes a hold or a record that is left. */
  findUnfinished(): string | null {
    for (const key of this.#world.keys) {
      const node = this.#findMaster(key);
      if (node === null) return `key ${key} is not served`;
      const problem = node.proxy.commits?.findUnfinished() ?? null;
      if (problem !== null) return problem;
      for (const [name, record] of node.server.data.records)
        if (typeof record !== 'string') return `${node.server.address} keeps the record ${name}`;
    }
    return null;
  }

  /** Call it when none is unfinished. */
  check(): void {
    const written = this.#all.map((): number[] => []);
    for (const key of this.#world.keys) {
      let write = this.#findMaster(key)?.server.data.values[key] ?? null;
      for (; write !== null; write = write.previous) written[write.transaction ?? -1]?.push(key);
    }
    // The ledger judges the writes that a power loss has taken.
    const mayLose = this.#world.scenario.persistence === 'everysec';
    for (const [number, { keys, outcome }] of this.#all.entries()) {
      const found = written[number] ?? [];
      const isWhole = found.length === keys.length && keys.every((key) => found.includes(key));
      if (
        isWhole ? outcome !== 'failed' : found.length === 0 && (outcome !== 'committed' || mayLose)
      )
        continue;
      const message = `transaction ${number} (${outcome}) on keys ${keys.join(' ')} has written [${found.join(' ')}]`;
      return this.#world.fail('atomicity', message);
    }
  }

  #findMaster(key: number): NodeModel | null {
    return this.#world.proxies.map((proxy) => proxy.findMaster(key)).find(Boolean) ?? null;
  }

  /** Divides the next transaction among its shards, or has the shard of its first key borrow the others. */
  #plan(keys: readonly number[], hasHome: boolean): Plan {
    const shares = new Map<number, Share>();
    let home: Share | null = null;
    for (const key of keys) {
      const shard = findShard(this.#world, key);
      const share = getOrCreate(shares, shard, () => new Share(shard));
      if (hasHome) home ??= share;
      share.keys.add(`${key}`);
      share.addSlot(key);
      if (home !== null && home !== share) share.lent.set(`${key}`, 'value');
      const runner = home ?? share;
      runner.writes = true;
      share.getsBack = runner !== share;
      runner.commands.push(encodeAppend(key, this.#all.length));
      runner.receivers.push(() => undefined);
    }
    const sorted = [...shares.values()].toSorted((a, b) => a.shard - b.shard);
    return { shares: sorted, home, isHomeFree: false, returnsValues: hasHome };
  }

  #coordinate(
    proxy: ProxyModel,
    transaction: Transaction,
    plan: Plan,
    contended: ReadonlySet<number>,
  ): void {
    const host = requireDefined(proxy.commits ?? undefined);
    const untilMs = host.nowMs + this.#world.deadlines.commandWaitMs;
    const isOver = (): boolean => host.nowMs >= untilMs;
    const number = this.#all.length - 1;
    this.#world.trace(
      () => `${proxy.address} starts transaction ${number} on keys ${transaction.keys.join(' ')}`,
    );
    const attempt = new Attempt({
      context: {
        clock: {
          now: () => proxy.process.now(),
          monotonicMs: () => host.nowMs,
          after: (delayMs, callback) => host.after(delayMs, callback),
        },
        counters: new Float64Array(0),
      },
      links: host.links,
      plan,
      common: COMMON,
      contended,
      waitsWhenStuck: number % 2 === 0,
      suspectsOutage: false,
      refusedAtMs: 0,
      watched: null,
      inputs: null,
      isOver,
      isAbandoned: isOver,
      onContended: () => undefined,
      checkCopies: () => null,
      onReplies: (error) =>
        void (transaction.outcome = error === undefined ? 'committed' : 'unknown'),
    });
    this.#world.hasPromises = true;
    const finish = async (): Promise<void> => {
      const outcome = await attempt.runWithLocks();
      if (
        typeof outcome !== 'string' &&
        outcome.every(({ response }) => response.status !== 'unknown')
      )
        transaction.outcome = 'failed';
    };
    finish().catch((error: unknown) =>
      host.logger.error({ error: String(error) }, 'an attempt has failed'),
    );
  }
}
