// A write-ahead log for moves between slots. A move has four steps:
//
//   1. add an entry to a journal     2. source -> temporary key     3. write the destination     4. delete both
//
// Invariant: a temporary key exists only while a journal lists it. The journals are a few hashes with fixed names, so
// they are replicated and migrated like any other key, and any proxy can find them without a scan.
//
// An entry is a lease: its value is a counter, which the proxy increments while it works on the move. Once that
// stops, whoever polls the journal rolls the move back. It cannot know whether step 3 has happened, so the data may
// then be in both keys. No clocks are compared, and a rollback is idempotent, so several proxies may attempt it.
//
// Every step is a single command, because other proxies do not let scripts access reserved keys.
//
// Times are in `loop.runningMs`, a clock that stops while the event loop is not running.
import { encodeCommand } from '@undermoon/resp';
import { SLOT_COUNT, keySlot, stringKeySlot } from '@undermoon/slots';
import { sendTextCommand } from '../../backend/reply-text.ts';
import {
  hasErrorCode,
  getBulkPayload,
  isError,
  REPLY_OK,
  REPLY_SLOT_DOWN,
  splitElements,
} from '../../protocol/replies.ts';
import type { Move, Moves, MoveSteps } from '../../request/moves.ts';
import type { Client } from '../../request/context.ts';
import { rollBack } from './move-rollback.ts';
import { isNothing, isOutcomeUnknown, sendByKey } from '../fan-out/send-by-key.ts';

/** Each journal is in its own range of 1,024 slots. All proxies must agree on their names. */
const JOURNAL_COUNT = 16;
/** How often the counter of a move in progress is incremented. */
const RENEW_MS = 1000;
/** The polling interval for a journal that is on a local server or has entries. */
const POLL_MS = 2000;
/** The interval for the journals of other proxies. Those poll their own, but only if they have standalone clients. */
const SLOW_POLL_MS = 60_000;
/** The minimum number of polls without a renewal after which a move is rolled back. */
const EXPIRED_POLLS_MIN = 2;
/** An entry without a temporary key stays for this many polls, because step 2 may still be in a socket buffer. */
const RETAINED_POLLS = 30;
/** The replies to a probe after which a journal need not be read. */
const NOTHING_TO_READ = /^(?:\$-1|\+OK|-LOADING|-BUSY)/;
const REPLY_NOT_POLLING = Buffer.from('+NO\r\n');

interface Journal {
  readonly key: Buffer;
  readonly slot: number;
  /** When the last poll ended. Infinite while one is in flight. */
  polledMs: number;
  /** True while the journal is known to have entries. */
  isInUse: boolean;
  /** True if the proxy's user on an upstream server may not read it. */
  isDenied: boolean;
  /** The entries at the last poll: their counters, and for how many polls those have not changed. */
  seen: ReadonlyMap<string, { readonly counter: string; readonly polls: number }>;
}

/** A move that this event loop is working on. */
interface Lease {
  readonly journal: Journal;
  /** The encoded move, which is its field name in the journal's hash. */
  readonly entry: Buffer;
  /** When the last renewal ended. Infinite while one is in flight. */
  renewedMs: number;
  /** The temporary key, if only deleting it has failed. Rolling such a move back would create a duplicate. */
  leftover: Buffer | null;
}

export class MoveJournal implements Moves<Client> {
  /** Set when the event loop is destroyed, so that steps stop waiting for their slots. */
  isStopped = false;
  /** False if the proxy has no standalone clients. It then polls no journals. */
  readonly isEnabled: boolean;
  readonly #createClient: () => Client;
  readonly #journals = Array.from({ length: JOURNAL_COUNT }, (_, i) => createJournal(i));
  readonly #leases = new Set<Lease>();
  #ownClient: Client | null = null;

  /**
   * @param createClient Creates a client of the standalone port that has no connection.
   * @param isEnabled False if the proxy has no standalone clients, and therefore no routes to other proxies.
   */
  constructor(createClient: () => Client, isEnabled: boolean) {
    this.#createClient = createClient;
    this.isEnabled = isEnabled;
  }

  get #client(): Client {
    return (this.#ownClient ??= this.#createClient());
  }

  /**
   * Runs the four steps of a move, where `take` is step 2 and `store` is step 3. Resolves with the reply to `take` or,
   * after an attempt to roll back, with the error of the step that failed.
   */
  async run(caller: Client, move: Move, { take, store }: MoveSteps<Client>): Promise<Buffer> {
    // The steps use other connections than the caller. A round trip on the caller's connections ensures that its
    // earlier commands for these keys have run.
    for (const key of [move.source, move.destination]) {
      // One of the pending replies is that of the move itself.
      if (caller.pendingReplies <= 1) break;
      const reply = await sendByKey(caller, key, ['EXISTS', key]);
      if (isError(reply)) return reply;
    }
    const client = this.#client;
    const lease = await this.#begin(move);
    if (Buffer.isBuffer(lease)) return lease;
    const taken = await sendByKey(client, move.temporary, take);
    // A null reply or 0: the source had nothing to move.
    if (isNothing(taken)) {
      this.#end(lease);
      return taken;
    }
    const stored = isError(taken) ? taken : await store(client, taken);
    if (!isError(stored)) {
      await this.#complete(lease, move.temporary);
      return taken;
    }
    const result = await rollBack(client, move);
    // 'absent': there is no temporary key. That is final unless the reply to step 2 was lost, as it may still run.
    if (result === 'done' || (result === 'absent' && !isOutcomeUnknown(taken))) this.#end(lease);
    else {
      // The temporary key may exist. Let the lease expire, so that a later poll repeats the rollback.
      this.#leases.delete(lease);
      lease.journal.isInUse = true;
    }
    return stored;
  }

  /** Renews this loop's leases and polls for expired ones. */
  tick(): void {
    if (!this.isEnabled) return;
    const { slots, table, logger, loop, loopIndex } = this.#client.context;
    const nowMs = loop.runningMs;
    for (const lease of this.#leases) {
      if (nowMs - lease.renewedMs >= RENEW_MS) void this.#renew(lease);
    }
    // A single server runs these commands itself, so there are no journals.
    if (table.isSingleServer) return;
    for (const journal of this.#journals) {
      // The other event loops only follow up on their own failed moves.
      if (loopIndex > 0 && !journal.isInUse) continue;
      // The index of the journal's backend. It is negative if the slot is blocked or has no owner.
      const target = slots[journal.slot] ?? -1;
      // The backends from `peerStart` on are other proxies.
      const isLocal = target < table.peerStart;
      const intervalMs = (isLocal || journal.isInUse) && !journal.isDenied ? POLL_MS : SLOW_POLL_MS;
      if (target < 0 || nowMs - journal.polledMs < intervalMs) continue;
      journal.polledMs = Number.POSITIVE_INFINITY;
      void this.#poll(journal, target)
        .catch((error: unknown) =>
          logger.error({ error: String(error) }, 'recovery of moves failed'),
        )
        .finally(() => (journal.polledMs = loop.runningMs));
    }
  }

  /** Adds the entry, if possible on a server that the move needs anyway. Returns the error reply on failure. */
  async #begin(move: Move): Promise<Lease | Buffer> {
    const { table, loop } = this.#client.context;
    const findNear = (key: Buffer): Journal | undefined => {
      const target = table.slots[keySlot(key, 0, key.length)];
      return this.#journals.find(({ slot }) => table.slots[slot] === target);
    };
    const near = findNear(move.source) ?? findNear(move.destination);
    // Otherwise there are two candidates, so that one failed server that has neither key does not fail the move.
    const half = JOURNAL_COUNT / 2;
    const turn = loop.nextTurn() % half;
    const candidates = near ? [near] : this.#journals.filter((_, i) => i % half === turn);
    const entry = encodeEntry(move);
    let reply = REPLY_SLOT_DOWN;
    for (const journal of candidates) {
      reply = await this.#send(journal, 'HINCRBY', entry, '1');
      if (isError(reply)) continue;
      const lease = { journal, entry, renewedMs: loop.runningMs, leftover: null };
      this.#leases.add(lease);
      return lease;
    }
    return reply;
  }

  /** Increments the lease's counter. This also adds the entry again if it was lost, for example in a failover. */
  async #renew(lease: Lease): Promise<void> {
    lease.renewedMs = Number.POSITIVE_INFINITY;
    await this.#send(lease.journal, 'HINCRBY', lease.entry, '1');
    if (lease.leftover !== null) await this.#complete(lease, lease.leftover);
    lease.renewedMs = this.#client.context.loop.runningMs;
  }

  /** Runs step 4. If the temporary key cannot be deleted, the next renewal tries again. */
  async #complete(lease: Lease, temporary: Buffer): Promise<void> {
    const reply = await sendByKey(this.#client, temporary, ['UNLINK', temporary]);
    if (isError(reply)) lease.leftover = temporary;
    else this.#end(lease);
  }

  /** Deletes the journal entry without awaiting the reply: an entry that remains expires like any other. */
  #end(lease: Lease): void {
    this.#leases.delete(lease);
    void this.#send(lease.journal, 'HDEL', lease.entry);
  }

  /**
   * Reads a journal, and rolls back the moves whose counters have stopped changing.
   * @param target The index of the journal's server or proxy.
   */
  async #poll(journal: Journal, target: number): Promise<void> {
    const { seen: before } = journal;
    const seen = new Map<string, { counter: string; polls: number }>();
    // A failed poll starts the count again, because renewals have probably failed too.
    journal.seen = seen;
    const size = await this.#probe(journal, target);
    if (size === '$-1') journal.isInUse = journal.isDenied = false;
    if (size === null || NOTHING_TO_READ.test(size)) return;
    const reply = await this.#send(journal, 'HGETALL');
    journal.isDenied = hasErrorCode(reply, 'NOPERM');
    if (isError(reply)) return;
    const items = splitElements(reply).map(getBulkPayload);
    journal.isInUse = items.length > 0;
    // A renewal can wait behind a stall or a slow command. Rolling that move back would create a duplicate.
    const { serverBusyMs } = this.#client.context.timeouts.deadlines;
    const expiredPolls = Math.max(EXPIRED_POLLS_MIN, serverBusyMs / POLL_MS);
    const recoveries = items.map(async (entry, i) => {
      // HGETALL alternates entries and their counters.
      if (i % 2 === 1) return;
      const [id, counter] = [entry.toString('latin1'), String(items[i + 1])];
      const last = before.get(id);
      const polls = last?.counter === counter ? last.polls + 1 : 0;
      seen.set(id, { counter, polls });
      // The lease has not expired yet, or the entry has an unknown format: `null` leaves it alone.
      const move = polls < expiredPolls ? null : parseEntry(entry);
      if (move === null) return;
      const result = await rollBack(this.#client, move);
      if (result === 'done')
        this.#client.context.logger.info({}, 'rolled back an interrupted move');
      if (result === 'done' || (result === 'absent' && polls >= RETAINED_POLLS)) {
        await this.#send(journal, 'HDEL', entry);
      }
    });
    await Promise.all(recoveries);
  }

  /**
   * Asks whether the journal must be read, in ways that no statistic counts.
   * @returns The reply (`$-1`: the journal does not exist; `+OK`: its own proxy polls it), `null` if the server or
   * proxy is down, or an empty string if the journal is to be read without asking.
   */
  #probe({ key, isInUse }: Journal, target: number): Promise<string | null> | '' {
    const { groups, dedicated } = this.#client.context;
    const group = groups[target];
    if (group === undefined || (group.isProxy && isInUse)) return '';
    const args = group.isProxy ? ['UMCTL', 'JOURNALS'] : ['MEMORY', 'USAGE', key];
    return new Promise((resolve) => {
      sendTextCommand(dedicated.control(group.address), args, resolve);
    });
  }

  #send({ key }: Journal, name: string, ...args: readonly (string | Buffer)[]): Promise<Buffer> {
    return sendByKey(this.#client, key, [name, key, ...args]);
  }
}

/** Handles UMCTL JOURNALS, with which another proxy asks whether this one polls the journals on its servers. */
export function handleJournalQuery(client: Client): void {
  client.reply(client.context.moves.isEnabled ? REPLY_OK : REPLY_NOT_POLLING);
}

/** Names a journal with the first numeric hash tag that falls into its range of slots. */
function createJournal(index: number): Journal {
  for (let tag = 0; ; tag++) {
    const name = `undermoon:journal:{${tag}}`;
    const slot = stringKeySlot(name);
    if (Math.floor((slot * JOURNAL_COUNT) / SLOT_COUNT) !== index) continue;
    return {
      key: Buffer.from(name),
      slot,
      polledMs: 0,
      isInUse: false,
      isDenied: false,
      seen: new Map(),
    };
  }
}

function encodeEntry({ kind, source, destination, temporary, detail }: Move): Buffer {
  return encodeCommand([kind, source, destination, temporary, detail ?? '']);
}

/** Returns `null` for an entry that this version does not understand. */
function parseEntry(entry: Buffer): Move | null {
  const [name, source, destination, temporary, detail] = splitElements(entry).map(getBulkPayload);
  const kind = (['element', 'member', 'value', 'copy'] as const).find(
    (one) => one === String(name),
  );
  return kind && source && destination && temporary
    ? { kind, source, destination, temporary, detail }
    : null;
}
