// A shard's side of the commit protocol of transactions across shards. It models `Participant`, `Holds` and `Recovery`.
// Each key is a participant of its own, and its part appends one write.

import { decideTransaction, type TransactionState } from '@undermoon/migration/internal';
import type { World } from '../world.ts';
import type { Dataset, Entry, StoredRecord, Transaction } from './dataset.ts';
import type { NodeModel } from './node.ts';
import type { ProxyModel } from './proxy.ts';

/** `ask` makes a participant without a record refuse, and `peek` does not. */
export type Verb = 'prepare' | 'commit' | 'abort' | 'ask' | 'peek' | 'forget';

/** `busy` turns a prepare away. `null` stands for any failure, after which the outcome is unknown. */
export type Answer = TransactionState | 'busy' | null;

const CALL_TIMEOUT_MS = 1000;
/** How long a record waits for its coordinator. */
const PATIENCE_MS = 300;

/** Sends a request to the proxy that serves a key now. It may no longer do so when the request arrives. */
function callParticipant(
  world: World,
  from: ProxyModel,
  { verb, transaction, key }: { verb: Verb; transaction: Transaction; key: number },
  onAnswer: (answer: Answer) => void,
): void {
  const to = world.proxies.find((proxy) => proxy.findMaster(key) !== null);
  if (to === undefined) return void from.process.after(0, () => onAnswer(null));
  const handle = (proxy: ProxyModel, reply: (answer: Answer) => void): void => {
    const node = proxy.findMaster(key);
    if (node === null) reply(null);
    else node.participant.handle(verb, transaction, key, reply);
  };
  from.callPeer<Answer>(to.address, CALL_TIMEOUT_MS, handle, onAnswer, () => null);
}

/** Like `callParticipant`, for several keys. */
export function callAll(
  world: World,
  from: ProxyModel,
  { keys, ...request }: { verb: Verb; transaction: Transaction; keys: readonly number[] },
  onAnswers: (answers: readonly Answer[]) => void = () => undefined,
): void {
  const answers: Answer[] = [];
  for (const key of keys) {
    callParticipant(world, from, { ...request, key }, (answer) => {
      if (answers.push(answer) === keys.length) onAnswers(answers);
    });
  }
}

export class ParticipantModel {
  readonly #node: NodeModel;
  readonly #world: World;
  /** The transaction that has locked each key. */
  readonly #locks = new Map<number, Transaction>();
  /** When recovery may next look at a record. */
  readonly #dueAt = new WeakMap<StoredRecord, number>();
  /** The data and history that the locks belong to. */
  #tenure: { readonly data: Dataset; readonly history: string } | null = null;

  constructor(node: NodeModel, world: World) {
    this.#node = node;
    this.#world = world;
  }

  /** Call it only while the server is the master of the key. */
  isLocked(key: number): boolean {
    const { data } = this.#node.server;
    if (this.#tenure?.data !== data || this.#tenure.history !== data.position.history) {
      this.#tenure = { data, history: data.position.history };
      this.#locks.clear();
      for (const record of data.records) if (record.state === 'prepared') this.#relock(record);
    }
    return this.#locks.has(key);
  }

  /** Records do not migrate, so a handover waits for them. */
  hasRecords(keys: readonly number[]): boolean {
    const { records } = this.#node.server.data;
    return records.some(({ key, state }) => state !== 'refused' && keys.includes(key));
  }

  handle(verb: Verb, transaction: Transaction, key: number, reply: (answer: Answer) => void): void {
    const { proxy, server } = this.#node;
    if (!server.process.isActive || !proxy.acceptsWrites(this.#node)) return reply(null);
    const isLocked = this.isLocked(key);
    const record = this.#find(transaction, key);
    let entry: Entry = {};
    if (record === undefined) {
      const created = { transaction, key, base: server.data.values[key] ?? null };
      if (verb === 'prepare' && isLocked) return reply('busy');
      if (verb === 'prepare' && key === transaction.home) entry = this.#run(created);
      else if (verb === 'prepare') entry = { stored: { ...created, state: 'prepared' } };
      else if (verb === 'ask') entry = { stored: { ...created, state: 'refused' } };
    } else if (record.state === 'prepared') {
      if (verb === 'commit') entry = { ...this.#run(record), deleted: record };
      if (verb === 'abort') entry = { deleted: record };
    } else if (record.state === 'committed' && verb === 'forget') entry = { deleted: record };
    if (entry.stored?.state === 'prepared') this.#locks.set(key, transaction);
    if (entry.deleted?.state === 'prepared') this.#locks.delete(key);
    this.#node.commit(entry);
    const state = this.#find(transaction, key)?.state ?? 'refused';
    proxy.confirm(this.#node, entry.value ?? null, () => reply(state));
  }

  /** Finishes the transactions whose coordinators are silent. */
  recover(): void {
    const { proxy, server } = this.#node;
    const now = proxy.process.monotonicMs();
    for (const record of server.data.records) {
      if (record.state === 'refused' || proxy.findMaster(record.key) !== this.#node) continue;
      const dueAt = this.#dueAt.get(record);
      if (dueAt === undefined) this.#dueAt.set(record, now + PATIENCE_MS);
      if (dueAt === undefined || now < dueAt) continue;
      this.#dueAt.set(record, now + CALL_TIMEOUT_MS);
      this.#settle(record);
    }
  }

  #settle({ transaction, key, state }: StoredRecord): void {
    const { proxy } = this.#node;
    const others = transaction.keys.filter((other) => other !== key);
    const tell = (verb: Verb): void => {
      if (proxy.findMaster(key) === this.#node)
        this.handle(verb, transaction, key, () => undefined);
    };
    if (state === 'committed') {
      return callAll(this.#world, proxy, { verb: 'peek', transaction, keys: others }, (answers) => {
        if (answers.every((answer) => answer !== null && answer !== 'prepared')) tell('forget');
      });
    }
    const keys = transaction.home === null ? others : [transaction.home];
    callAll(this.#world, proxy, { verb: 'ask', transaction, keys }, (answers) => {
      const decision = decideTransaction(answers.map((one) => (one === 'busy' ? null : one)));
      if (decision !== null) tell(decision);
      if (decision !== null) this.#world.transactions.recovered++;
    });
  }

  #relock({ key, transaction }: StoredRecord): void {
    this.#locks.set(key, transaction);
  }

  #find(transaction: Transaction, key: number): StoredRecord | undefined {
    const { records } = this.#node.server.data;
    return records.find((record) => record.transaction === transaction && record.key === key);
  }

  #run({ transaction, key, base }: Omit<StoredRecord, 'state'>): Entry {
    const { address, data } = this.#node.server;
    const previous = data.values[key] ?? null;
    if (previous !== base)
      this.#world.fail(
        'atomicity',
        `${address} wrote key ${key} while transaction ${transaction.id} had locked it`,
      );
    const value = { key, previous, length: (previous?.length ?? 0) + 1, transaction };
    return { key, value, stored: { transaction, key, base, state: 'committed' } };
  }
}
