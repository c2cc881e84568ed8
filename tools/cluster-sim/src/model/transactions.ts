// Clients that send transactions across shards, the proxies that coordinate those, and the rule `atomicity`.

import type { SeededRandom } from '../engine/index.ts';
import type { World } from '../world.ts';
import { getKeyCluster, type Transaction } from './dataset.ts';
import { callAll, type Answer, type Verb } from './participant.ts';
import type { ProxyModel } from './proxy.ts';

const INTERVAL_MS = { low: 10, high: 90 };

export class Transactions {
  /** The decisions that participants have made without their coordinator. */
  recovered = 0;
  /** Those whose clients were told that they have committed. */
  readonly acknowledged: Set<Transaction> = new Set();
  readonly #world: World;
  readonly #all: Transaction[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  start(random: SeededRandom): void {
    const { queue, proxies, isWriting } = this.#world;
    queue.after(random.between(INTERVAL_MS.low, INTERVAL_MS.high), () => this.start(random));
    const active = proxies.filter(({ process }) => process.isActive);
    for (const { nodes } of active) for (const node of nodes.values()) node.participant.recover();
    if (!isWriting || active.length === 0) return;
    const first = random.pick(this.#world.keys);
    const near = this.#world.keys.filter((key) => getKeyCluster(key) === getKeyCluster(first));
    const keys = [...new Set([first, random.pick(near), random.pick(near)])];
    if (keys.length < 2) return;
    const transaction = { id: this.#all.length, keys, home: random.chance(0.3) ? first : null };
    this.#all.push(transaction);
    this.#coordinate(random.pick(active), transaction);
  }

  /** Describes a record that a master still has. */
  findUnfinished(): string | null {
    for (const key of this.#world.keys) {
      const node = this.#findMaster(key);
      if (node === null) return `key ${key} is not served`;
      if (node.participant.isLocked(key) || node.participant.hasRecords([key]))
        return `${node.server.address} keeps a lock or a record of key ${key}`;
    }
    return null;
  }

  /** Call it when none is unfinished. */
  check(): void {
    const written = new Map<Transaction, number[]>();
    for (const key of this.#world.keys) {
      let write = this.#findMaster(key)?.server.data.values[key] ?? null;
      for (; write !== null; write = write.previous) {
        const { transaction } = write;
        if (transaction) written.set(transaction, [...(written.get(transaction) ?? []), key]);
      }
    }
    for (const transaction of this.#all) {
      const { id, keys } = transaction;
      const found = written.get(transaction) ?? [];
      if (found.length === 0 && !this.acknowledged.has(transaction)) continue;
      if (found.length === keys.length && keys.every((key) => found.includes(key))) continue;
      const message = `transaction ${id} on keys ${keys.join(' ')} has written [${found.join(' ')}]`;
      return this.#world.fail('atomicity', message);
    }
  }

  #findMaster(key: number): ReturnType<ProxyModel['findMaster']> {
    return this.#world.proxies.map((proxy) => proxy.findMaster(key)).find(Boolean) ?? null;
  }

  /** The coordinator stores nothing, and leaves an unknown outcome to the participants. */
  #coordinate(proxy: ProxyModel, transaction: Transaction): void {
    const { keys, home } = transaction;
    const lenders = keys.filter((key) => key !== home);
    const send = (
      verb: Verb,
      to: readonly number[],
      then?: (all: readonly Answer[]) => void,
    ): void => callAll(this.#world, proxy, { verb, transaction, keys: to }, then);
    const prepare = (to: readonly number[], then: () => void): void =>
      send('prepare', to, (answers) => {
        if (answers.includes('busy') || answers.includes('refused')) send('abort', lenders);
        else if (!answers.includes(null)) then();
      });
    const commit = (): void => {
      this.acknowledged.add(transaction);
      send('commit', lenders, (answers) => {
        if (answers.every((answer) => answer === 'committed')) send('forget', keys);
      });
    };
    prepare(lenders, home === null ? commit : () => prepare([home], commit));
  }
}
