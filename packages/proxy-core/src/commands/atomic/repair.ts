// Brings back the parts that a master has lost with the end of its AOF, before it serves again. See `redo.ts`.
import { formatTransactionKey, type TransactionInfo } from '@undermoon/migration/internal';
import type { Master } from './hold.ts';
import type { Holds } from './holds.ts';
import { EMPTY, isFromEarlierRelease, type Part, type Response, splitReplies } from './messages.ts';
import type { Participant } from './participant.ts';
import type { DiskPosition, ShardCaller, ShardHost, ShardStore } from './ports.ts';
import { decodeListedEntries, parseStamp, type RedoEntry } from './redo.ts';

const RETRY_MS = 50;
/** A shard that is silent for this long is reported. A master that has never had a transaction goes on without it. */
const SILENCE_MS = 3000;

export interface RepairParts {
  readonly host: ShardHost;
  readonly holds: Holds;
  readonly participant: Participant;
  readonly links: ShardCaller;
}

export class Repair {
  readonly #parts: RepairParts;
  readonly #master: Master;
  readonly #position: DiskPosition;

  constructor(parts: RepairParts, master: Master, position: DiskPosition) {
    this.#parts = parts;
    this.#master = master;
    this.#position = position;
  }

  /** Each step is recorded with its effect, so after any failure it starts again from the server's records. */
  async run(): Promise<void> {
    const { host, holds } = this.#parts;
    const master = this.#master;
    const { address: server } = master.local;
    const entries = await this.#collect();
    const lost = entries.filter(({ stamp }) => parseStamp(stamp).count > this.#position.count);
    master.problem = null;
    master.lostIds = new Set(lost.map(({ info }) => info.id));
    let isRepaired = await this.#finishPrepared(entries);
    for (const entry of lost) isRepaired &&= await this.#repeat(entry);
    if (!isRepaired || !(await master.store.finishRepair()) || !this.#isCurrent) {
      await this.#sleep(SILENCE_MS / 3);
      return holds.drop(master);
    }
    if (lost.length > 0)
      host.logger.warn({ server, count: lost.length }, 'repeated transactions that a restart lost');
    master.state = 'ready';
    master.restartedAt = master.lostIds = null;
    host.openGate(server, master.tenure);
  }

  get #isCurrent(): boolean {
    return this.#parts.holds.findMaster(this.#master.local.address) === this.#master;
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.#parts.host.after(delayMs, resolve));
  }

  /** Returns what all shards keep for this one, in the order of its prepares. */
  async #collect(): Promise<RedoEntry[]> {
    const { host, links } = this.#parts;
    const { lineage, count } = this.#position;
    const startMs = host.nowMs;
    const entries = new Map<string, RedoEntry>();
    const [asked, answered] = [new Set<number>(), new Set<number>()];
    const ask = async (slot: number): Promise<void> => {
      asked.add(slot);
      const response = await links.call({ verb: 'redo', id: lineage, slot });
      asked.delete(slot);
      if (response.status !== 'done' && !isFromEarlierRelease(response)) return;
      for (const entry of decodeListedEntries(response.body ?? EMPTY))
        entries.set(entry.stamp, entry);
      answered.add(slot);
    };
    for (; this.#isCurrent; await this.#sleep(RETRY_MS)) {
      const silent = host.listShards().filter((slot) => !answered.has(slot));
      const isLate = host.nowMs - startMs >= SILENCE_MS;
      if (silent.length === 0 || (isLate && count + entries.size === 0)) break;
      if (isLate) this.#report(`it waits for the shard of slot ${silent[0]}`);
      for (const slot of silent)
        if (!asked.has(slot)) ask(slot).catch((error: unknown) => this.#report(String(error)));
    }
    const getCount = ({ stamp }: RedoEntry): number => parseStamp(stamp).count;
    return [...entries.values()].toSorted((a, b) => getCount(a) - getCount(b));
  }

  #report(cause: string): void {
    const problem = `it has restarted, and serves nothing until it has the transactions that it may have lost; ${cause}`;
    const { address: server } = this.#master.local;
    if (problem !== this.#master.problem)
      this.#parts.host.logger.warn({ server, problem }, 'a master cannot run commands');
    this.#master.problem = problem;
  }

  /** The transactions that it still has were prepared before all that it has lost. */
  async #finishPrepared(entries: readonly RedoEntry[]): Promise<boolean> {
    const { holds } = this.#parts;
    for (const entry of entries) {
      const hold = holds.all.get(formatTransactionKey({ id: entry.info.id, slot: entry.slot }));
      if (hold?.state === 'prepared' && !(await this.#commit(entry))) return false;
    }
    // No shard has kept anything for the others, so `Recovery` finishes them.
    const isPrepared = (): boolean =>
      holds.all
        .values()
        .some(({ master, state }) => master === this.#master && state === 'prepared');
    while (this.#isCurrent && isPrepared()) await this.#sleep(RETRY_MS);
    return this.#isCurrent;
  }

  async #commit({ info: { id }, slot, input: body, atMs }: RedoEntry): Promise<boolean> {
    const request = { verb: 'commit', id, slot, body, atMs, cluster: null, epoch: 0 } as const;
    return this.#check(await this.#parts.participant.handle(request), 'committed');
  }

  async #repeat(entry: RedoEntry): Promise<boolean> {
    const { slot, body, input, home, atMs } = entry;
    const master = this.#master;
    const { count } = parseStamp(entry.stamp);
    const info: TransactionInfo = { ...entry.info, slot, keys: [], slots: [slot] };
    const part: Part = {
      ...info,
      count: splitReplies(body).length,
      isRead: false,
      isTransaction: false,
      needsMemory: false,
      lent: [],
      lentBytesMax: 0,
      borrowed: [],
      toleratesSkew: true,
      patienceMs: 0,
      ...home,
    };
    const response: Awaited<ReturnType<ShardStore['runHome']>> =
      home === null
        ? await master.store.prepare(part, body, count)
        : await master.store.runHome(part, { body, copies: input, redo: undefined, count });
    if (!this.#isCurrent) return false;
    if (response.status === 'refused') {
      const transaction = formatTransactionKey(info);
      this.#parts.host.logger.error({ transaction }, 'a lost part was refused after a restart');
    } else {
      if (!this.#check(response, home === null ? 'prepared' : 'committed')) return false;
      const backs = response.backs ?? new Map<number, Buffer>();
      const record = { info, part: home === null ? body : null, atMs, hasSavedKeys: false, backs };
      this.#parts.holds.adopt(master, record).mayHaveRun = false;
      if (home === null && !(await this.#commit(entry))) return false;
    }
    master.lostIds?.delete(info.id);
    return true;
  }

  #check({ status, error }: Response, expected: Response['status']): boolean {
    if (status !== expected && error !== undefined) this.#report(error.slice(1).trim());
    return status === expected;
  }
}
