// Random sessions with transactions, WATCH, blocking commands and suppressed replies, split at random offsets. Each
// runs on a proxy with the fast path, on one without it and on Redis, which must all send the same bytes.
import process from 'node:process';
import { FAMILY } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import {
  chooseSeed,
  getEngineKind,
  RawClient,
  sizeForTier,
  startRedis,
  startRedisCluster,
  toRedis7Wording,
} from '@undermoon/testkit';
import { expect, test, type TestContext, vi } from 'vitest';
import { FAMILIES } from '../src/dispatch/command-families.ts';
import type { ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, startFixture } from './fixture.ts';
import { PRODUCTION_DEFAULTS } from './program-proxy.ts';

/** Number of sessions for each kind of user. */
const ROUNDS = Number(process.env['PROXY_ROUNDS'] ?? sizeForTier({ full: 12, long: 500 }));
const seed = chooseSeed(process.env['PROXY_SEED']);

/** The rules of the ACL user and the tenant. The key R is read-only, and X is not accessible. */
const RULES = '+@all -strlen -client|unblock ~[KNLSq]* %R~R*';
const LOGIN = 'AUTH app secret';

const USERS = ['the default user', 'an ACL user', 'a tenant'] as const;
type UserKind = (typeof USERS)[number];

async function createUser(address: string): Promise<void> {
  await using client = await RawClient.connect(address);
  const reply = await client.command(...`ACL SETUSER app on >secret ${RULES}`.split(' '));
  expect(reply).toMatchObject({ value: 'OK' });
}

/** Returns the address of the standalone port for a tenant, and otherwise that of the cluster port. */
async function startProxy(
  { onTestFinished }: TestContext,
  user: UserKind,
  forcesSlowPath: boolean,
): Promise<string> {
  const tenants: ProxyServerOptions = {
    standaloneAddress: '127.0.0.1:0',
    controlPassword: 'control-secret',
    authenticate: () => ({ keyPrefix: 'acme:', rules: RULES }),
  };
  const options = {
    ...PRODUCTION_DEFAULTS,
    ...(user === 'a tenant' ? tenants : {}),
    forcesSlowPath,
  };
  const fixture = await startFixture([ALL_SLOTS], options);
  onTestFinished(() => fixture.stop());
  if (user === 'an ACL user') await createUser(fixture.proxy.address);
  return fixture.proxy.standaloneAddress ?? fixture.proxy.address;
}

async function startReference({ onTestFinished }: TestContext, user: UserKind): Promise<string> {
  const redis =
    user === 'a tenant'
      ? await startRedis()
      : (await startRedisCluster({ args: ['--cluster-announce-ip', '127.0.0.1'] })).nodes[0];
  onTestFinished(() => redis.stop());
  await createUser(redis.address);
  return redis.address;
}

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
  'GET R',
  'SET R v',
  'GET X',
  'MGET K X',
  'MSET K v R v',
  'STRLEN K',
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
  'BLPOP L Q 0.01',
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

/** Checks whether a node of a cluster rejects a command when it is queued. A tenant is compared with a standalone server. */
function isRejectedInCluster(line: string, user: UserKind): boolean {
  const isDenied = user === 'an ACL user' && /\bX\b|SET .*R\b|^STRLEN/.test(line);
  return user !== 'a tenant' && (isDenied || /^nosuch|^GET$|[KL] Q/.test(line));
}

function generateSession(random: () => number, round: number, user: UserKind): string[] {
  const pick = (list: readonly string[]): string => list[Math.floor(random() * list.length)] ?? '';
  const lines: string[] = [];
  let isInTransaction = false;
  /** Whether WATCH has been sent. The watch may have ended since. */
  let mayBeWatching = false;
  /** The slots of the transaction so far, as `true` for that of Q and `false` for that of all other keys. */
  const slots = new Set<boolean>();
  /** The names of the transaction's commands so far. */
  const queued = new Set<string>();
  for (let left = 3 + Math.floor(random() * 30); left > 0; left--) {
    const line = !isInTransaction && random() < 0.15 ? pick(OUTSIDE) : pick(COMMON);
    if (isInTransaction && line === 'CLIENT UNBLOCK 999999') continue;
    // The proxy rejects a tenant's WAIT if the transaction also has a script. security/tenants.test.ts covers that.
    const other = line.startsWith('WAIT') ? 'EVAL' : line.startsWith('EVAL') ? 'WAIT' : null;
    if (user === 'a tenant' && isInTransaction && other !== null && queued.has(other)) continue;
    // Valkey aborts the transaction after these. The proxy continues it, like Redis.
    if (isInTransaction && /^(?:MULTI|WATCH)/.test(line) && getEngineKind() === 'valkey') continue;
    if (!isInTransaction) for (const set of [slots, queued]) set.clear();
    // If a transaction spans two slots and a later command is rejected, Valkey answers EXEC with EXECABORT. The proxy
    // answers CROSSSLOT, like Redis. Neither runs the transaction.
    else if (slots.size > 1 && isRejectedInCluster(line, user) && getEngineKind() === 'valkey')
      continue;
    else if (/\b[KNLSQRX]\b/.test(line) && !line.startsWith('WATCH')) {
      const isQ = line.includes('Q');
      // Once a watched key has changed, Redis stops queueing and so never notices a second slot. The proxy
      // answers CROSSSLOT instead of null. Neither runs the transaction.
      if (mayBeWatching && slots.has(!isQ)) continue;
      slots.add(isQ);
    }
    if (isInTransaction) queued.add(line.split(' ')[0] ?? '');
    mayBeWatching ||= line.startsWith('WATCH');
    if (line === 'MULTI') isInTransaction = true;
    if (line === 'EXEC' || line === 'DISCARD' || line === 'RESET') isInTransaction = false;
    lines.push(
      line.replaceAll(/\b[KNLSQRX]\b/g, (key) => (key === 'Q' ? `q${round}` : `${key}{${round}}`)),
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
  // Mask the server version, the client ID, and the wording of denials, which Redis 7.2 changed.
  return text
    .replaceAll(/NOPERM [^\r]*(key|command)[^\r]*/g, 'NOPERM $1')
    .replaceAll(/\$\d\r\n7\.\d\.\d+/g, '_')
    .replaceAll(/id\r\n:\d+/g, 'id');
}

test.concurrent.for(USERS)(
  `both paths match Redis in ${ROUNDS} random sessions of %s (PROXY_SEED=${seed})`,
  { timeout: 120_000 },
  async (user, context) => {
    const [fast, slow, reference] = await Promise.all([
      startProxy(context, user, false),
      startProxy(context, user, true),
      startReference(context, user),
    ]);
    const login = user === 'the default user' ? [] : [LOGIN];
    const random = createRandom(seed + USERS.indexOf(user));
    for (let round = 0; round < ROUNDS; round++) {
      // RESET logs the client out.
      const session = generateSession(random, round, user);
      const lines = [
        ...login,
        ...session.flatMap((line) => (line === 'RESET' ? [line, ...login] : line)),
      ];
      const cuts = Array.from({ length: Math.floor(random() * 4) }, random).toSorted(
        (a, b) => a - b,
      );
      const [fastPath, slowPath, theirs] = await Promise.all([
        runSession(fast, lines, cuts),
        runSession(slow, lines, cuts),
        // Valkey 9.1 stalls if the rest of a split command arrives while the client is blocked.
        runSession(reference, lines, getEngineKind() === 'valkey' ? [] : cuts),
      ]);
      expect({ round, lines, fastPath, slowPath }).toEqual({
        round,
        lines,
        fastPath: theirs,
        slowPath: theirs,
      });
    }
  },
);

test.for([
  ['an ACL user', false, 0],
  ['an ACL user', true, 4],
  ['a tenant', false, 0],
  ['a tenant', true, 4],
] as const)(
  'for %s with forcesSlowPath %s, %i key commands take the slow path',
  async ([user, isForced, count], context) => {
    const address = await startProxy(context, user, isForced);
    using runAtServer = vi.spyOn(FAMILIES, FAMILY.KEYS);
    const lines = [LOGIN, 'GET K', 'GET K', 'MGET K K', 'MULTI', 'GET K', 'EXEC', 'ECHO the-end'];
    await runSession(address, lines, []);
    expect(runAtServer).toHaveBeenCalledTimes(count);
  },
);
