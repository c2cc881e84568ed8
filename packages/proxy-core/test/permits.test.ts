// Every route to a local master must wait while the master has no permit.
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { begin, DEMOTED, LAPSED, LEASE, type Shard, SOLO, startShard } from './permits.ts';
import { connectReadOnly } from './replicated.ts';
import { query, useReplicated } from './use-replicated.ts';

const replicated = useReplicated({ standaloneAddress: '127.0.0.1:0', balanceClients: 'at-once' });

/** Long enough for a command that is not held to complete. The absence of a reply cannot be awaited. */
const QUIET_MS = 100;
const MAYBE_EXECUTED = /may have been executed/;
const MOVED = /^MOVED /;
const DOWN = /^CLUSTERDOWN .* cannot confirm/;

interface Route {
  /** Commands whose last reply depends on the master. `$` stands for a key of the route's own. */
  readonly commands: readonly string[];
  readonly reply: string;
  /** Sent while the master still has its lease. */
  readonly before?: string;
  readonly isStandalone?: boolean;
  /** The reply if the master is demoted before the commands are sent. */
  readonly demoted?: RegExp;
}

const LARGE = 'x'.repeat(100_000);
const ROUTES: Readonly<Record<string, Route>> = {
  write: { commands: ['INCR $'], reply: '1' },
  'large write': { commands: [`APPEND $ ${LARGE}`], reply: `${LARGE.length}` },
  transaction: { commands: ['MULTI', 'INCR $', 'EXEC'], reply: '[1]' },
  watch: { before: 'WATCH $', commands: ['MULTI', 'INCR $', 'EXEC'], reply: '[1]', demoted: DOWN },
  tracking: { before: 'CLIENT TRACKING ON', commands: ['INCR $'], reply: '1', demoted: DOWN },
  script: { commands: ["EVAL return(redis.call('INCR',KEYS[1])) 1 $"], reply: '1' },
  blocking: { before: 'RPUSH {$}from a', commands: ['BLMOVE {$}from $ LEFT LEFT 0'], reply: 'a' },
  publish: { commands: ['SPUBLISH $ hello'], reply: '0' },
  UMFORWARD: { commands: ['UMFORWARD 0 INCR $'], reply: '1' },
  'fan-out': { commands: ['FUNCTION FLUSH'], reply: 'OK', demoted: DOWN },
  standalone: { commands: ['MSET $ 1 $2 2'], reply: 'OK', isStandalone: true, demoted: /^OK$/ },
};

/** Connects one client per route. The returned function sends their commands. */
async function prepareRoutes({ connect, proxy }: Shard) {
  const routes = await Promise.all(
    Object.entries(ROUTES).map(async ([name, route], i) => {
      const client = await connect(route.isStandalone === true ? proxy.standaloneAddress! : proxy.address);
      const fill = (line: string): string => line.replaceAll('$', `key${i}`);
      if (route.before !== undefined) await query(client, fill(route.before));
      return { name, route, send: () => begin(client, ...route.commands.map(fill)) };
    }),
  );
  return () => {
    const sent = routes.map(({ send, ...rest }) => ({ ...rest, ...send() }));
    return {
      listFinished: () =>
        sent.filter(({ route, replies }) => replies.length === route.commands.length).map(({ name }) => name),
      replies: Promise.all(sent.map(async ({ name, done }) => [name, await done])).then(Object.fromEntries),
    };
  };
}

function mapRoutes(pick: (route: Route) => unknown): Record<string, unknown> {
  return Object.fromEntries(Object.entries(ROUTES).map(([name, route]) => [name, pick(route)]));
}

test.each([1, 2])('holds commands until the permit returns (%i threads)', async (threads) => {
  // The backend timeout is shorter than the wait, and must not end it.
  const shard = await startShard(replicated, 'async', { threads, backendTimeoutMs: 100 });
  const send = await prepareRoutes(shard);
  const keyCount = await query(shard.direct, 'DBSIZE');
  shard.setPermit(LAPSED);
  const { listFinished, replies } = send();
  const read = begin(shard.client, 'GET first');
  await delay(7 * QUIET_MS);
  expect([...listFinished(), ...read.replies]).toEqual([]);
  expect(await query(shard.direct, 'DBSIZE')).toBe(keyCount);
  shard.setPermit(LEASE);
  expect(await replies).toEqual(mapRoutes(({ reply }) => reply));
  expect(await read.done).toBe('1');
});

test('holds the replies of all routes until the replica has the writes', async () => {
  const shard = await startShard(replicated, 'replicated', { threads: 2 });
  const send = await prepareRoutes(shard);
  await shard.replica.kill();
  const { listFinished, replies } = send();
  await expect.poll(() => query(shard.direct, 'GET key0')).toBe('1');
  await delay(QUIET_MS);
  expect(listFinished()).toEqual([]);
  shard.setPermit(SOLO);
  expect(await replies).toEqual(mapRoutes(({ reply }) => reply));
});

test('redirects held commands after a demotion, without sending them', async () => {
  const shard = await startShard(replicated, 'async');
  const send = await prepareRoutes(shard);
  const keyCount = await query(shard.direct, 'DBSIZE');
  shard.setPermit(LAPSED);
  const { listFinished, replies } = send();
  await delay(QUIET_MS);
  // The roles arrive before the table, which alone says where the commands should go.
  shard.setPermit(DEMOTED);
  await delay(QUIET_MS);
  expect(listFinished()).toEqual([]);
  expect(await query(shard.direct, 'DBSIZE')).toBe(keyCount);
  shard.swapRoles(shard.proxy, shard.replicaProxy);
  expect(await replies).toEqual(mapRoutes(({ demoted = MOVED }) => expect.stringMatching(demoted)));
});

/** Makes the reply to a write arrive after the permit has changed. */
async function replyAfter(shard: Shard, change: () => void) {
  await query(shard.direct, 'DEL done');
  const pop = begin(await shard.connect(), 'BLMOVE {done} done LEFT LEFT 0');
  await expect.poll(() => query(shard.direct, 'INFO clients')).toContain('blocked_clients:1\r\n');
  change();
  await query(shard.direct, 'RPUSH {done} a');
  return pop;
}

test('holds a reply that arrives after the lapse, and fails it only after a demotion', async () => {
  const shard = await startShard(replicated, 'async', { replicaAckTimeoutMs: 60_000 });
  for (const [permit, reply] of [
    [SOLO, /^a$/],
    [DEMOTED, MAYBE_EXECUTED],
  ] as const) {
    const pop = await replyAfter(shard, () => shard.setPermit(LAPSED));
    await delay(QUIET_MS);
    expect(pop.replies).toEqual([]);
    shard.setPermit(permit);
    expect(await pop.done).toMatch(reply);
  }
});

test('delivers the replies of a demoted master for the rest of its lease', async () => {
  const shard = await startShard(replicated, 'replicated');
  const pop = await replyAfter(shard, () => shard.setPermit({ ...LEASE, isReplica: true }));
  expect(await pop.done).toBe('a');
});

test('fails commands once the wait has run out, until the permit returns', async () => {
  const shard = await startShard(replicated, 'async', { replicaAckTimeoutMs: 300 });
  const pop = await replyAfter(shard, () => shard.setPermit(LAPSED));
  expect(await query(shard.client, 'INCR n')).toMatch(DOWN);
  expect(await pop.done).toMatch(MAYBE_EXECUTED);
  expect(await query(shard.client, 'INCR n')).toMatch(DOWN);
  shard.setPermit(LEASE);
  await expect.poll(() => query(shard.client, 'INCR n')).toBe('1');
});

test('reads a replica without a permit only while its role is replica', async () => {
  const { replica, replicaProxy, setPermit } = await startShard(replicated, 'replicated_strict');
  setPermit(DEMOTED, replica);
  const reader = replicated.keep(await connectReadOnly(replicaProxy, 'first'));
  const script = "EVAL return(redis.call('GET',KEYS[1])) 1 first";
  expect(await query(reader, script)).toBe('1');
  // After a promotion the script could write, although the table still lists the server as a replica.
  setPermit(LAPSED, replica);
  const call = begin(reader, script);
  await delay(QUIET_MS);
  expect(call.replies).toEqual([]);
  setPermit(DEMOTED, replica);
  expect(await call.done).toMatch(MOVED);
});
