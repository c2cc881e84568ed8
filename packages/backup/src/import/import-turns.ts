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
/** The transactions get this long. Each tries again within 50 ms. */
const PAUSE_MS = 100;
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
call('HSET', key, 'until', string.format('%d', time[1] * 1000 + ${TURN_MS}))
call('PEXPIRE', key, ${KEY_MS})`;
const BEGIN = `${PRELUDE}
call('DEL', key)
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
const END = `${CHECK}
call('HDEL', key, 'until')
return 'ok'`;
/** Returns the next cursor, followed by the prepared records. */
const SCAN_PREPARED = `redis.call('SELECT', ${BOOKKEEPING_DATABASE})
local page = redis.call('SCAN', ARGV[1], 'MATCH', '${TRANSACTION_PREFIX}*', 'COUNT', 1000)
local found = { page[1] }
for _, key in ipairs(page[2]) do
  if redis.pcall('HEXISTS', key, 'part') == 1 then found[#found + 1] = key end
end
return found`;
const IS_PREPARED = `redis.call('SELECT', ${BOOKKEEPING_DATABASE}) return redis.call('HEXISTS', KEYS[1], 'part')`;

interface Prepared {
  readonly master: ImportClient;
  readonly key: string;
}

/** Lets an import's requests reach the masters only during its turns. A turn lasts until a transaction asks for its end. */
export class ImportTurns implements WriteGate {
  readonly #id: string;
  readonly #onError: (error: unknown) => void;
  #masters: readonly ImportClient[];
  #turnCount = 0;
  #isRunning = false;
  #isStopped = false;
  /** The `performance.now()` until which requests may be sent. */
  #openUntilMs = 0;
  #inFlightCount = 0;
  /** True if a request was in flight at any time since the last renewal. */
  #hasWritten = false;
  #waiters: (() => void)[] = [];

  /** @param onError Called if the turns cannot go on. Requests then wait until `stop`. */
  constructor(id: string, masters: readonly ImportClient[], onError: (error: unknown) => void) {
    this.#id = id;
    this.#masters = masters;
    this.#onError = onError;
  }

  enter(): boolean {
    if (performance.now() >= this.#openUntilMs) return false;
    this.#inFlightCount++;
    return (this.#hasWritten = true);
  }

  leave(): void {
    this.#inFlightCount--;
  }

  whenOpen(callback: () => void): void {
    this.#waiters.push(callback);
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#run().catch((error: unknown) => {
      this.#openUntilMs = 0;
      this.#onError(error);
    });
  }

  /** Ends the turn for good. A master that misses this ends it by itself. */
  async stop(): Promise<void> {
    [this.#isStopped, this.#openUntilMs] = [true, 0];
    if (this.#isRunning) await this.#callAll(END).catch(() => undefined);
  }

  async #run(): Promise<void> {
    while (this.#waiters.length > 0 && !this.#isStopped) {
      this.#turnCount++;
      const states = await this.#callAll(BEGIN);
      this.#masters = this.#masters.filter((_, i) => states[i] !== 'none');
      const prepared = (await Promise.all(this.#masters.map(listPrepared))).flat();
      const stuck = await awaitFinished(prepared, FINISH_MS);
      if (stuck.length === 0) await this.#keepOpen();
      await this.#check(END);
      const [blocker] = await awaitFinished(stuck, STUCK_MS);
      if (blocker !== undefined) {
        const message = `a transaction across shards has been waiting on ${blocker.master.address} for ${STUCK_MS / 1000} s, and may need the keys that are to be written; "undermoon status" names the cause`;
        throw new AdminError('IMPORT', message);
      }
      await sleep(systemClock, PAUSE_MS);
    }
    this.#isRunning = false;
  }

  /** Returns once the turn is wanted or over, and no request is in flight. */
  async #keepOpen(): Promise<void> {
    let isEnding = false;
    while (!this.#isStopped) {
      const startMs = performance.now();
      const states = await this.#check(RENEW);
      // The first requests go ahead in any case, or steady transactions would keep them out.
      isEnding ||= states.some(
        (state) => state !== 'ok' && (state !== 'wanted' || this.#openUntilMs > 0),
      );
      this.#openUntilMs = isEnding || this.#isStopped ? 0 : startMs + TURN_MS / 2;
      if (isEnding && this.#inFlightCount === 0) return;
      if (this.#openUntilMs > 0) for (const wake of this.#waiters.splice(0)) wake();
      await sleep(systemClock, isEnding ? POLL_MS : RENEWAL_INTERVAL_MS);
    }
  }

  /** @throws AdminError IMPORT if a master has ended the turn while a request may have been on its way */
  async #check(script: string): Promise<string[]> {
    const hadWritten = this.#hasWritten;
    this.#hasWritten = this.#inFlightCount > 0;
    const states = await this.#callAll(script);
    const master = this.#masters[states.indexOf('lost')];
    if (master === undefined || this.#isStopped || !(hadWritten || this.#hasWritten)) return states;
    const message = `the writes to ${master.address} have stalled for seconds, so transactions across shards may have overwritten some`;
    throw new AdminError('IMPORT', message);
  }

  #callAll(script: string): Promise<string[]> {
    const turn = `${this.#id}-${this.#turnCount}`;
    return Promise.all(
      this.#masters.map((master) => master.callText('EVAL', script, '1', IMPORT_TURN_KEY, turn)),
    );
  }
}

async function listPrepared(master: ImportClient): Promise<Prepared[]> {
  const prepared: Prepared[] = [];
  let cursor = '0';
  do {
    const reply = await master.call('EVAL', SCAN_PREPARED, '0', cursor);
    const [next = '0', ...keys] = getReplyItems(reply).map((item) => getReplyText(item) ?? '');
    prepared.push(...keys.map((key) => ({ master, key })));
    cursor = next;
  } while (cursor !== '0');
  return prepared;
}

/** Returns those that are still prepared after `timeoutMs`. */
async function awaitFinished(all: readonly Prepared[], timeoutMs: number): Promise<Prepared[]> {
  const deadline = performance.now() + timeoutMs;
  for (let left = [...all]; ; await sleep(systemClock, POLL_MS)) {
    const states = await Promise.all(
      left.map(({ master, key }) => master.callText('EVAL', IS_PREPARED, '1', key)),
    );
    left = left.filter((_, i) => states[i] !== '0');
    if (left.length === 0 || performance.now() >= deadline) return left;
  }
}
