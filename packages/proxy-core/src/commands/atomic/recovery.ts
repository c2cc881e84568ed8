// Finishes the transactions whose coordinators have fallen silent. Nobody aborts a prepared part on a timeout: it asks
// the other shards, and one that is not prepared refuses.
import { decideTransaction, type TransactionState } from '@undermoon/migration/internal';
import type { Hold, Master } from './hold.ts';
import type { Call, Response } from './messages.ts';
import type { ShardCaller } from './ports.ts';
import { Repair, type RepairParts } from './repair.ts';

/** A coordinator that has lost its connection may still come for the replies. */
const REMEMBER_MS = 2000;
/** A healthy shard answers within this time. */
const ANSWER_MS = 250;
/** How often a prepared part saves the keys that are about to expire. Each time covers three such periods. */
const SAVE_MS = 10_000;

export function toState({ status }: Response): TransactionState | null {
  if (status === 'prepared' || status === 'committed') return status;
  return status === 'aborted' || status === 'refused' ? 'refused' : null;
}

/** Returns the instant of a transaction: the time of its last prepare, or of its home's step. */
export function findInstant(
  responses: readonly (Pick<Response, 'atMs'> | null)[],
): number | undefined {
  return Math.max(0, ...responses.map((response) => response?.atMs ?? 0)) || undefined;
}

/** Asks shards for their states, until their answers decide or all have come. */
export function askShards(
  links: ShardCaller,
  id: string,
  shards: readonly number[],
  asker?: Hold,
): Promise<readonly (Response | null)[]> {
  const answers = shards.map((): Response | null => null);
  // It will commit without the others' parts, so their disks must have them.
  const own = asker && { asker: asker.info.slot, needsSync: true };
  return new Promise((resolve, reject) => {
    const ask = async (slot: number, i: number): Promise<void> => {
      const answer = await links.call({ verb: 'ask', id, slot, mayRefuse: true, ...own });
      answers[i] = answer;
      if (toState(answer) !== null) asker?.awaited.delete(slot);
      const isDecided = decideTransaction(answers.map((each) => each && toState(each))) !== null;
      if (isDecided || !answers.includes(null)) resolve([...answers]);
    };
    Promise.all(shards.map(ask)).catch(reject);
  });
}

/** Returns a slot of the shard that keeps a prepared part waiting, or `null` while it is too early to tell. */
export function findAwaitedSlot(hold: Hold, nowMs: number): number | null {
  // Only a step on its own server keeps an overdue part from asking the others.
  const [[slot, sinceMs] = [hold.info.slot, hold.sinceMs + hold.patienceMs]] = hold.awaited;
  return nowMs - sinceMs < ANSWER_MS ? null : slot;
}

export class Recovery {
  readonly #parts: RepairParts;
  readonly #repaired = new WeakSet<Master>();

  constructor(parts: RepairParts) {
    this.#parts = parts;
  }

  tick(): void {
    const { host, holds, participant } = this.#parts;
    const { nowMs } = host;
    for (const master of holds.masters.values()) this.#repair(master);
    for (const hold of holds.all.values()) {
      const { state, patienceMs } = hold;
      if (state === 'prepared' && hold.isStale) this.#prolong(hold);
      const limitMs =
        state === 'committed'
          ? Math.max(REMEMBER_MS, patienceMs)
          : state === 'locked'
            ? 2 * patienceMs
            : patienceMs;
      if (state === 'locking' || nowMs - hold.sinceMs < limitMs) continue;
      if (hold.isRecovering || participant.isBusyWith(hold)) continue;
      hold.isRecovering = true;
      this.#watch(this.#recover(hold).finally(() => (hold.isRecovering = false)));
    }
  }

  #watch(work: Promise<unknown>): void {
    work.catch((error: unknown) =>
      this.#parts.host.logger.error({ error: String(error) }, 'failed to recover a transaction'),
    );
  }

  #repair(master: Master): void {
    if (master.state !== 'repairing' || master.restartedAt === null) return;
    if (this.#repaired.has(master)) return;
    this.#repaired.add(master);
    const repair = new Repair(this.#parts, master, master.restartedAt).run();
    this.#watch(repair.finally(() => master.state === 'ready' || this.#parts.holds.drop(master)));
  }

  /** Prepares a part for a long wait: it must still find the keys that expire meanwhile, and others will ask for a sync. */
  #prolong(hold: Hold): void {
    const { nowMs } = this.#parts.host;
    if (nowMs < hold.savesAtMs || hold.isFinishing) return;
    hold.savesAtMs = nowMs + SAVE_MS;
    this.#watch(hold.master.whenSynced(hold.syncNumber));
    if (hold.info.readsKeys !== true) return;
    hold.hasSavedKeys = true;
    this.#watch(hold.master.store.saveKeys(hold.info));
  }

  async #recover(hold: Hold): Promise<void> {
    const { id, slot, shards } = hold.info;
    if (hold.state === 'locked') await this.#tell(hold, { verb: 'release' });
    else if (hold.state === 'doubtful') await this.#tell(hold, { verb: 'ask', mayRefuse: true });
    else if (hold.state === 'prepared') await this.#decide(hold);
    else {
      // remember-until-all
      const others = shards.filter((each) => each !== slot);
      const answers = await Promise.all(
        others.map((each) => this.#parts.links.call({ verb: 'ask', id, slot: each })),
      );
      if (answers.map(toState).every((state) => state !== null && state !== 'prepared'))
        await this.#tell(hold, { verb: 'forget', needsSync: true });
    }
  }

  async #decide(hold: Hold): Promise<void> {
    const { host, links } = this.#parts;
    const { info, awaited } = hold;
    const { id, slot, shards, home } = info;
    // A home alone decides, and has the commands that go back.
    const asked = home === null ? shards.filter((each) => each !== slot) : [home];
    for (const each of asked) if (!awaited.has(each)) awaited.set(each, host.nowMs);
    const answers = await askShards(links, id, asked, hold);
    const decision = decideTransaction(answers.map((each) => each && toState(each)));
    if (decision === null) return void awaited.delete(slot);
    // Now it needs only its own server.
    for (const each of asked) awaited.delete(each);
    if (!awaited.has(slot)) awaited.set(slot, host.nowMs);
    if (hold.state !== 'prepared') return;
    const body = home === null ? undefined : answers[0]?.body;
    const response = await (decision === 'abort'
      ? this.#tell(hold, { verb: 'abort', mayRefuse: true })
      : this.#tell(hold, { verb: 'commit', body, atMs: findInstant([hold, ...answers]) }));
    if (toState(response) !== null)
      host.logger.info({ transaction: hold.name, decision }, 'recovered a transaction');
  }

  #tell({ info: { id, slot } }: Hold, fields: Omit<Call, 'id' | 'slot'>): Promise<Response> {
    return this.#parts.participant.handle({ ...fields, id, slot, cluster: null, epoch: 0 });
  }
}
