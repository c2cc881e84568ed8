// An import writes to the servers directly, so it takes turns with the transactions across shards, whose locks only
// the proxies know. See "Imports" in docs/design/transactions.md.
//
// Invariant: nothing is written between the moment at which a transaction reads its keys and the one at which it runs.
// A turn begins by making every later prepare fail that has read before, and then waits for the earlier ones.
import { AdminError } from '@undermoon/admin';
import type { WriteGate } from '@undermoon/migration';
import { IMPORT_TURN_KEY, TRANSACTION_PREFIX } from '@undermoon/migration/internal';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import type { ImportClient } from './import-client.ts';

/** A turn that is not renewed for this long is over, so that a dead import delays no transaction beyond it. */
const TURN_MS = 5000;
/** The key outlasts every lock that was taken before the turn. */
const KEY_MS = 60_000;
const RENEWAL_INTERVAL_MS = 50;
/** The transactions get this long, or twice what a refused one has needed. Each tries again within 50 ms. */
const PAUSE_MS = 100;
const PAUSE_MS_MAX = 10_000;
/** A turn waits this long for prepared transactions. It waits for slower ones without keeping others out. */
const FINISH_MS = 200;
const STUCK_MS = 60_000;
const POLL_MS = 10;

/** Ends the script on a server that has no transactions. The rest is not replicated, and runs on a full server too. */
const PRELUDE = `local call, key = redis.call, KEYS[1]
if not (redis.REDIS_VERSION_NUM and redis.set_repl) or redis.pcall('SELECT', ${BOOKKEEPING_DATABASE}).err then return 'none' end
redis.set_repl(redis.REPL_NONE)
call('DEL', key .. ':')`;
const EXTEND = `local time = call('TIME')
call('HSET', key, 'until', string.format('%d', (time[1] + 1) * 1000 + ${TURN_MS}))
call('HDEL', key, 'expired')
call('PEXPIRE', key, ${KEY_MS})`;
const BEGIN = `${PRELUDE}
call('HDEL', key, 'wanted')
call('HSET', key, 'turn', ARGV[1])
${EXTEND}
return 'ok'`;
/** After a flush or an eviction, which the import judges elsewhere, a new turn begins. */
const CHECK = `${PRELUDE}
if call('HGET', key, 'turn') ~= ARGV[1] then return 'gone' end
if call('HEXISTS', key, 'until') == 0 then return 'lost' end`;
const RENEW = `${CHECK}
${EXTEND}
return call('HEXISTS', key, 'wanted') == 1 and 'wanted' or 'ok'`;
/** Returns the time that a refused transaction has needed. */
const END = `${CHECK}
local needed = call('HGET', key, 'needed') or '0'
call('HDEL', key, 'until', 'needed')
return needed`;
/** Returns the next cursor, followed by the prepared records. */
const SCAN_PREPARED = `redis.call('SELECT', ${BOOKKEEPING_DATABASE})
local page = redis.call('SCAN', ARGV[1], 'MATCH', '${TRANSACTION_PREFIX}*', 'COUNT', 1000)
local found = { page[1] }
for _, key in ipairs(page[2]) do
  if redis.pcall('HEXISTS', key, 'part') == 1 then found[#found + 1] = key end
end
return found`;
const IS_PREPARED = `redis.call('SELECT', ${BOOKKEEPING_DATABASE}) return redis.call('HEXISTS', KEYS[1], 'part')`;

/** What the turns on all masters share, because a transaction needs a pause on all of its shards at once. */
export interface TurnSchedule {
  readonly id: string;
  /** The `performance.now()` at which the last pause ends. */
  pauseEndsMs: number;
  /** Called if the turns cannot go on. Requests then wait for good. */
  readonly onError: (error: unknown) => void;
}

/** Lets an import's requests reach one master only during its turns. A turn lasts until a transaction asks for its end. */
export class ImportTurns implements WriteGate {
  readonly #master: ImportClient;
  readonly #schedule: TurnSchedule;
  readonly #waiters: (() => void)[] = [];
  #turnCount = 0;
  #isRunning = false;
  #isStopped = false;
  /** The `performance.now()` until which requests may be sent, and until which the master cannot end the turn. */
  #openUntilMs = 0;
  #safeUntilMs = 0;
  #inFlightCount = 0;
  /** True if a request has been answered after that time. */
  #wasLate = false;

  constructor(master: ImportClient, schedule: TurnSchedule) {
    this.#master = master;
    this.#schedule = schedule;
  }

  enter(): boolean {
    if (performance.now() >= this.#openUntilMs) return false;
    this.#inFlightCount++;
    return true;
  }

  leave(): void {
    this.#inFlightCount--;
    this.#wasLate ||= performance.now() >= this.#safeUntilMs;
  }

  whenOpen(callback: () => void): void {
    this.#waiters.push(callback);
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#run().catch((error: unknown) => {
      this.#openUntilMs = 0;
      this.#schedule.onError(error);
    });
  }

  /** Ends the turn for good. A master that misses this ends it by itself. */
  async stop(): Promise<void> {
    [this.#isStopped, this.#openUntilMs] = [true, 0];
    if (this.#isRunning) await this.#call(END).catch(() => undefined);
  }

  async #run(): Promise<void> {
    while (this.#waiters.length > 0 && !this.#isStopped) {
      if (performance.now() < this.#schedule.pauseEndsMs) await sleep(systemClock, POLL_MS);
      else await this.#takeTurn();
    }
    this.#isRunning = false;
  }

  async #takeTurn(): Promise<void> {
    const master = this.#master;
    this.#turnCount++;
    if ((await this.#call(BEGIN)) === 'none') return this.#open(Infinity);
    const stuck = await awaitFinished(master, await listPrepared(master), FINISH_MS);
    if (stuck.length === 0) await this.#keepOpen();
    const neededMs = Number(await this.#check(END)) || 0;
    if (stuck.length === 0) this.#pause(2 * neededMs);
    if ((await awaitFinished(master, stuck, STUCK_MS)).length === 0) return;
    const message = `a transaction across shards has been waiting on ${master.address} for ${STUCK_MS / 1000} s, and may need the keys that are to be written; "undermoon status" names the cause`;
    throw new AdminError('IMPORT', message);
  }

  /** Returns once the turn is wanted or over, and no request is in flight. */
  async #keepOpen(): Promise<void> {
    for (let isEnding = false, hasOpened = false; !this.#isStopped; hasOpened = true) {
      const startMs = performance.now();
      const state = await this.#check(RENEW);
      this.#safeUntilMs = startMs + TURN_MS;
      // The first requests go ahead in any case, or steady transactions would keep them out.
      if (state === 'wanted' && hasOpened && !isEnding) this.#pause(0);
      isEnding ||= state === 'gone' || state === 'lost';
      isEnding ||= hasOpened && performance.now() < this.#schedule.pauseEndsMs;
      if (isEnding) this.#openUntilMs = 0;
      else this.#open(startMs + TURN_MS / 2);
      if (isEnding && this.#inFlightCount === 0) return;
      await sleep(systemClock, isEnding ? POLL_MS : RENEWAL_INTERVAL_MS);
    }
  }

  #open(untilMs: number): void {
    if (this.#isStopped) return;
    this.#openUntilMs = untilMs;
    for (const wake of this.#waiters.splice(0)) wake();
  }

  #pause(neededMs: number): void {
    const endsMs = performance.now() + Math.min(Math.max(PAUSE_MS, neededMs), PAUSE_MS_MAX);
    this.#schedule.pauseEndsMs = Math.max(this.#schedule.pauseEndsMs, endsMs);
  }

  /** @throws AdminError IMPORT if the master has ended the turn while a request may have been on its way */
  async #check(script: string): Promise<string> {
    const state = await this.#call(script);
    const mayHaveOverlapped = this.#wasLate || this.#inFlightCount > 0;
    this.#wasLate = false;
    if (state !== 'lost' || this.#isStopped || !mayHaveOverlapped) return state;
    const message = `the writes to ${this.#master.address} have stalled for ${TURN_MS / 1000} s, so transactions across shards may have overwritten some`;
    throw new AdminError('IMPORT', message);
  }

  #call(script: string): Promise<string> {
    const turn = `${this.#schedule.id}-${this.#turnCount}`;
    return this.#master.callText('EVAL', script, '1', IMPORT_TURN_KEY, turn);
  }
}

async function listPrepared(master: ImportClient): Promise<string[]> {
  const records: string[] = [];
  let cursor = '0';
  do {
    const reply = await master.call('EVAL', SCAN_PREPARED, '0', cursor);
    const [next = '0', ...keys] = getReplyItems(reply).map((item) => getReplyText(item) ?? '');
    records.push(...keys);
    cursor = next;
  } while (cursor !== '0');
  return records;
}

/** Returns the records that are still prepared after `timeoutMs`. */
async function awaitFinished(
  master: ImportClient,
  records: readonly string[],
  timeoutMs: number,
): Promise<readonly string[]> {
  const deadline = performance.now() + timeoutMs;
  for (let left = records; ; await sleep(systemClock, POLL_MS)) {
    const states = await Promise.all(
      left.map((key) => master.callText('EVAL', IS_PREPARED, '1', key)),
    );
    left = left.filter((_, i) => states[i] !== '0');
    if (left.length === 0 || performance.now() >= deadline) return left;
  }
}
