// Random sessions with transactions, WATCH, blocking commands and suppressed replies, split at random offsets. The
// proxy must send the same bytes as a Redis server in cluster mode.
import process from 'node:process';
import { encodeCommand } from '@undermoon/resp';
import {
  chooseSeed,
  getEngineKind,
  RawClient,
  sizeForTier,
  toRedis7Wording,
} from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startReferencePair, type ReferencePair } from './reference.ts';
import { PRODUCTION_DEFAULTS } from './program-proxy.ts';

const ROUNDS = Number(process.env['PROXY_ROUNDS'] ?? sizeForTier({ full: 25, long: 500 }));
const seed = chooseSeed(process.env['PROXY_SEED']);

let twins: ReferencePair;
beforeAll(async () => {
  twins = await startReferencePair(PRODUCTION_DEFAULTS);
});
afterAll(() => twins.stop());

/** A seeded generator (mulberry32). */
function createRandom(start: number): () => number {
  let state = start;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let t = Math.imul(state ^ (state >>> 15), 1 | state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

const COMMON = [
  'SET K v',
  'GET K',
  'INCR N',
  'RPUSH L x',
  'LPOP L',
  'GET Q',
  'SET Q 1',
  'MGET K N',
  'MGET K Q',
  'PING',
  'ECHO hi',
  'nosuch K',
  'GET',
  'MULTI',
  'EXEC',
  'EXEC',
  'DISCARD',
  'WATCH K',
  'WATCH Q',
  'WATCH K Q',
  'UNWATCH',
  'BLPOP L 0.01',
  'BLPOP L Q 1',
  'BLMOVE L L LEFT RIGHT 0.01',
  'XREAD BLOCK 5 STREAMS S 0',
  'BLPOP K x',
  'WAIT 0 0',
  "EVAL return{redis.call('TYPE',KEYS[1])} 1 K",
  'EVAL return{1,2} 0',
  'CLIENT SETNAME n',
  'CLIENT GETNAME',
  'CLIENT UNBLOCK 999999',
  'SELECT 0',
  'RESET',
];
/** Used only outside transactions, where some of them make Redis send an incomplete array. */
const OUTSIDE = ['HELLO 2', 'HELLO 3', 'CLIENT REPLY OFF', 'CLIENT REPLY ON', 'CLIENT REPLY SKIP'];

function generateSession(random: () => number, round: number): string[] {
  const pick = (list: readonly string[]): string => list[Math.floor(random() * list.length)] ?? '';
  const lines: string[] = [];
  let isInTransaction = false;
  /** Whether WATCH has been sent. The watch may have ended since. */
  let mayBeWatching = false;
  /** The slots of the transaction so far, as `true` for that of Q and `false` for that of all other keys. */
  const slots = new Set<boolean>();
  for (let left = 3 + Math.floor(random() * 30); left > 0; left--) {
    const line = !isInTransaction && random() < 0.15 ? pick(OUTSIDE) : pick(COMMON);
    if (isInTransaction && line === 'CLIENT UNBLOCK 999999') continue;
    // Valkey aborts the transaction after these. The proxy continues it, like Redis.
    if (isInTransaction && /^(?:MULTI|WATCH)/.test(line) && getEngineKind() === 'valkey') continue;
    if (!isInTransaction) slots.clear();
    else if (/\b[KNLSQ]\b/.test(line) && !line.startsWith('WATCH')) {
      const isQ = line.includes('Q');
      // Once a watched key has changed, Redis stops queueing and so never notices a second slot. The proxy
      // answers CROSSSLOT instead of null. Neither runs the transaction.
      if (mayBeWatching && slots.has(!isQ)) continue;
      slots.add(isQ);
    }
    mayBeWatching ||= line.startsWith('WATCH');
    if (line === 'MULTI') isInTransaction = true;
    if (line === 'EXEC' || line === 'DISCARD' || line === 'RESET') isInTransaction = false;
    lines.push(
      line.replaceAll(/\b[KNLSQ]\b/g, (key) => (key === 'Q' ? `q${round}` : `${key}{${round}}`)),
    );
  }
  return [...lines, 'DISCARD', 'CLIENT REPLY ON', 'CLIENT REPLY ON', 'ECHO the-end'];
}

async function runSession(
  address: string,
  lines: readonly string[],
  cuts: readonly number[],
): Promise<string> {
  await using client = await RawClient.connect(address);
  const bytes = Buffer.concat(lines.map((line) => encodeCommand(line.split(' '))));
  let from = 0;
  for (const cut of [...cuts.map((part) => Math.floor(part * bytes.length)), bytes.length]) {
    await client.send(bytes.subarray(from, cut));
    from = cut;
  }
  while (!client.receivedBytes.includes('the-end\r\n')) await client.reply();
  const text = toRedis7Wording(client.receivedBytes.toString('latin1'));
  // Mask the server version and the client ID.
  return text.replaceAll(/\$\d\r\n7\.\d\.\d+/g, '_').replaceAll(/id\r\n:\d+/g, 'id');
}

test(
  `matches Redis in ${ROUNDS} random sessions (PROXY_SEED=${seed})`,
  { timeout: 120_000 },
  async () => {
    const random = createRandom(seed);
    for (let round = 0; round < ROUNDS; round++) {
      const lines = generateSession(random, round);
      const cuts = Array.from({ length: Math.floor(random() * 4) }, random).toSorted(
        (a, b) => a - b,
      );
      const [ours, theirs] = await Promise.all([
        runSession(twins.fixture.proxy.address, lines, cuts),
        // Valkey 9.1 stalls if the rest of a split command arrives while the client is blocked.
        runSession(twins.reference.address, lines, getEngineKind() === 'valkey' ? [] : cuts),
      ]);
      expect({ round, lines, bytes: ours }).toEqual({ round, lines, bytes: theirs });
    }
  },
);
