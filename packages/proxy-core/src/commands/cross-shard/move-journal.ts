// Rolls back the moves between slots that a proxy of 0.1 or 0.2 has left unfinished in the stored data. Without the
// commit protocol, those took the data into a temporary key, which one of a few hashes, the journals, listed meanwhile.
//
// A journal is read once after its master has started, and then only while it has entries. An entry's value is a counter,
// which a proxy increments while it works on the move. If that has stopped, the move is rolled back. Its destination may
// have been written, so the data may then be in both keys. A rollback is idempotent, so several proxies may attempt it.
//
// Times are in `loop.runningMs`, a clock that stops while the event loop is not running.
import { SLOT_COUNT, stringKeySlot } from '@undermoon/slots';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { nameProcess } from '../../forwarding/forward-scan.ts';
import { getBulkPayload, hasErrorCode, isError, splitElements } from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { sendByKey } from '../fan-out/send-by-key.ts';
import { type Move, rollBack } from './move-rollback.ts';

/** Each journal is in its own range of 1,024 slots. */
const JOURNAL_COUNT = 16;
/** The polling interval for a journal that is on a local server or has entries. */
const POLL_MS = 2000;
/** The delay for the journals of other proxies. Those check their own, but only if they have standalone clients. */
const PEER_POLL_MS = 60_000;
/** The minimum number of polls without a renewal after which a move is rolled back. */
const EXPIRED_POLLS_MIN = 2;
/** An entry without a temporary key stays for this many polls, because the move may still be in a socket buffer. */
const RETAINED_POLLS = 30;
const REPLY_NOT_READING = Buffer.from('+NO\r\n');
/** A proxy of 0.2, which can still add entries, goes on polling unless it gets `OK`. */
const REPLY_READING = Buffer.from('+ONCE\r\n');
const NOTHING_TO_READ = /^(?:\$-1|\+OK|\+ONCE)/;

interface Journal {
  readonly key: Buffer;
  readonly slot: number;
  /** When the last poll ended. Infinite while one is in flight. */
  polledMs: number;
  /** The server process or proxy on which it was found empty. */
  emptyOn: string | null;
  /** The entries at the last poll: their counters, and for how many polls those have not changed. */
  seen: ReadonlyMap<string, { readonly counter: string; readonly polls: number }>;
}

export class MoveJournals {
  readonly #client: Client;
  readonly #journals = Array.from({ length: JOURNAL_COUNT }, (_, i) => createJournal(i));

  /** @param client A client of the standalone port that has no connection. */
  constructor(client: Client) {
    this.#client = client;
  }

  tick(): void {
    const { slots, groups, table, logger, loop } = this.#client.context;
    // A single server has run these commands itself.
    if (table.isSingleServer) return;
    for (const journal of this.#journals) {
      // A slot that is blocked or has no owner has no group.
      const group = groups[slots[journal.slot] ?? -1];
      const intervalMs =
        group?.isProxy === true && journal.seen.size === 0 ? PEER_POLL_MS : POLL_MS;
      if (group === undefined || loop.runningMs - journal.polledMs < intervalMs) continue;
      journal.polledMs = loop.runningMs;
      const owner = nameProcess(this.#client, group.name);
      if (journal.emptyOn === owner) continue;
      journal.polledMs = Number.POSITIVE_INFINITY;
      void this.#poll(journal, group)
        .then((isEmpty) => (journal.emptyOn = isEmpty ? owner : null))
        .catch((error: unknown) =>
          logger.error({ error: String(error) }, 'recovery of moves failed'),
        )
        .finally(() => (journal.polledMs = loop.runningMs));
    }
  }

  /** Rolls back the moves whose counters have stopped changing. Resolves with `true` if the journal has no entries. */
  async #poll(journal: Journal, group: BackendGroup): Promise<boolean> {
    const { dedicated, timeouts, logger } = this.#client.context;
    const { key, seen: before } = journal;
    const seen = new Map<string, { counter: string; polls: number }>();
    // A failed poll starts the count again, because renewals have probably failed too.
    journal.seen = seen;
    if (!group.isProxy || before.size === 0) {
      // Unlike a read, these count as no keyspace miss, and as no request of a client.
      const probe = group.isProxy ? ['UMCTL', 'JOURNALS'] : ['MEMORY', 'USAGE', key];
      const answer = await new Promise<string | null>((resolve) => {
        sendTextCommand(dedicated.control(group.address), probe, resolve);
      });
      if (answer === null || /^-(?:LOADING|BUSY)/.test(answer)) return false;
      if (NOTHING_TO_READ.test(answer)) return true;
    }
    const reply = await sendByKey(this.#client, key, ['HGETALL', key]);
    // An upstream's user that may not read the journal has not written it either.
    if (isError(reply)) return hasErrorCode(reply, 'NOPERM');
    const items = splitElements(reply).map(getBulkPayload);
    // A renewal can wait behind a stall or a slow command. Rolling that move back would create a duplicate.
    const expiredPolls = Math.max(EXPIRED_POLLS_MIN, timeouts.deadlines.serverBusyMs / POLL_MS);
    const recoveries = items.map(async (entry, i) => {
      // HGETALL alternates entries and their counters.
      if (i % 2 === 1) return;
      const [id, counter] = [entry.toString('latin1'), String(items[i + 1])];
      const last = before.get(id);
      const polls = last?.counter === counter ? last.polls + 1 : 0;
      seen.set(id, { counter, polls });
      const move = polls < expiredPolls ? null : parseEntry(entry);
      if (move === null) return;
      const result = await rollBack(this.#client, move);
      if (result === 'done') logger.info({}, 'rolled back an interrupted move');
      if (result === 'done' || (result === 'absent' && polls >= RETAINED_POLLS))
        await sendByKey(this.#client, key, ['HDEL', key, entry]);
    });
    await Promise.all(recoveries);
    return items.length === 0;
  }
}

/** Handles UMCTL JOURNALS, with which another proxy asks whether this one reads the journals on its servers. */
export function handleJournalQuery(client: Client): void {
  client.reply(
    client.context.addresses.standaloneAddress === null ? REPLY_NOT_READING : REPLY_READING,
  );
}

/** Names a journal with the first numeric hash tag that falls into its range of slots. */
function createJournal(index: number): Journal {
  for (let tag = 0; ; tag++) {
    const name = `undermoon:journal:{${tag}}`;
    const slot = stringKeySlot(name);
    if (Math.floor((slot * JOURNAL_COUNT) / SLOT_COUNT) === index)
      return { key: Buffer.from(name), slot, polledMs: 0, emptyOn: null, seen: new Map() };
  }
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
