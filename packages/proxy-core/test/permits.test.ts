// Every route to a local master must wait while the master has no permit.
import { expect, onTestFinished, test } from 'vitest';
import { begin, DEMOTED, LAPSED, LEASE, type Shard, SOLO, startShard } from './permits.ts';
import { connectReadOnly } from './replicated.ts';
import { freeze, query, useReplicated } from './use-replicated.ts';

const replicated = useReplicated({ standaloneAddress: '127.0.0.1:0' });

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
  UMFORWARD: { commands: ['UMFORWARD 0 INCR $'], reply: '1' },
  'fan-out': { commands: ['FUNCTION FLUSH'], reply: 'OK', demoted: DOWN },
  database: {
    before: 'SELECT 1',
    commands: ['INCR $'],
    reply: '1',
    isStandalone: true,
    demoted: /^1$/,
  },
  mirror: {
    before: 'SELECT 2',
    commands: ["EVAL return(redis.call('INCR',KEYS[1])) 1 $"],
    reply: '1',
    isStandalone: true,
    demoted: /^1$/,
  },
  standalone: { commands: ['MSET $ 1 $2 2'], reply: 'OK', isStandalone: true, demoted: /^OK$/ },
};

/** Makes round trips to the master that need no permit. A command that is not held completes in fewer of them. */
async function overtake({ connect }: Shard): Promise<void> {
  const client = await connect();
  for (let i = 0; i < 20; i++) await query(client, 'SCRIPT KILL');
}

/** Connects one client per route. */
function connectRoutes({ connect, proxy }: Shard) {
  return Promise.all(
    Object.entries(ROUTES).map(async ([name, route], i) => {
      const client = await connect(
        route.isStandalone === true ? proxy.standaloneAddress! : proxy.address,
      );
      const fill = (line: string): string => line.replaceAll('$', `key${i}`);
      if (route.before !== undefined) await query(client, fill(route.before));
      return { name, route, send: () => begin(client, ...route.commands.map(fill)) };
    }),
  );
}

/** The returned function sends the commands of all routes. */
async function prepareRoutes(shard: Shard) {
  const routes = await connectRoutes(shard);
  return () => {
    const sent = routes.map(({ send, ...rest }) => ({ ...rest, ...send() }));
    return {
      listFinished: () =>
        sent
          .filter(({ route, replies }) => replies.length === route.commands.length)
          .map(({ name }) => name),
      replies: Promise.all(sent.map(async ({ name, done }) => [name, await done])).then(
        Object.fromEntries,
      ),
    };
  };
}

function mapRoutes(pick: (route: Route) => unknown): Record<string, unknown> {
  return Object.fromEntries(Object.entries(ROUTES).map(([name, route]) => [name, pick(route)]));
}

test.each([1, 2])('holds commands until the permit returns (%i threads)', async (threads) => {
  const shard = await startShard(replicated, 'async', { threads });
  const send = await prepareRoutes(shard);
  const keyCount = await query(shard.direct, 'DBSIZE');
  shard.setPermit(LAPSED);
  const { listFinished, replies } = send();
  const read = begin(shard.client, 'GET first');
  await overtake(shard);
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
  await overtake(shard);
  expect(listFinished()).toEqual([]);
  shard.setPermit(SOLO);
  expect(await replies).toEqual(mapRoutes(({ reply }) => reply));
});

test.each([1, 2])('delivers replicated replies after a demotion (%i threads)', async (threads) => {
  const shard = await startShard(replicated, 'replicated', { threads });
  const countChanges = async (): Promise<string | undefined> =>
    /rdb_changes_since_last_save:\d+/.exec(await query(shard.direct, 'INFO persistence'))?.[0];
  // The lease has always just expired, so a slow machine does not use up the grace period.
  const expire = (): void => shard.setPermit({ ...DEMOTED, until: Date.now() });
  // One at a time, because a write that arrives late waits for the unconfirmed ones, and so would miss the lease.
  for (const { name, route, send } of await connectRoutes(shard)) {
    shard.setPermit({ ...LEASE, isReplica: true });
    const before = await countChanges();
    const thaw = freeze(shard.replica);
    const { replies, done } = send();
    await expect.poll(countChanges, { message: name }).not.toBe(before);
    expire();
    const timer = setInterval(expire, 10);
    onTestFinished(() => clearInterval(timer));
    await overtake(shard);
    expect(replies.slice(route.commands.length - 1), name).toEqual([]);
    thaw();
    expect(await done, name).toBe(route.reply);
    clearInterval(timer);
  }
});

test('redirects held commands after a demotion, without sending them', async () => {
  const shard = await startShard(replicated, 'async');
  const send = await prepareRoutes(shard);
  const keyCount = await query(shard.direct, 'DBSIZE');
  shard.setPermit(LAPSED);
  const { listFinished, replies } = send();
  await overtake(shard);
  // The roles arrive before the table, which alone says where the commands should go.
  shard.setPermit(DEMOTED);
  await overtake(shard);
  expect(listFinished()).toEqual([]);
  expect(await query(shard.direct, 'DBSIZE')).toBe(keyCount);
  shard.swapRoles(shard.proxy, shard.replicaProxy);
  expect(await replies).toEqual(mapRoutes(({ demoted = MOVED }) => expect.stringMatching(demoted)));
});

/** Makes the reply to a write arrive after the permit has changed. */
async function replyAfter(shard: Shard, change: () => void) {
  await query(shard.direct, 'CLIENT PAUSE 60000 WRITE');
  const write = begin(await shard.connect(), 'SET late 1');
  await expect.poll(() => query(shard.direct, 'INFO clients')).toContain('blocked_clients:1\r\n');
  change();
  await query(shard.direct, 'CLIENT UNPAUSE');
  return write;
}

test('holds a reply that arrives after the lapse, and fails it only after a demotion', async () => {
  const shard = await startShard(replicated, 'async');
  for (const [permit, reply] of [
    [SOLO, /^OK$/],
    [DEMOTED, MAYBE_EXECUTED],
  ] as const) {
    const write = await replyAfter(shard, () => shard.setPermit(LAPSED));
    await overtake(shard);
    expect(write.replies).toEqual([]);
    shard.setPermit(permit);
    expect(await write.done).toMatch(reply);
  }
});

test('delivers the replies of a demoted master for the rest of its lease', async () => {
  const shard = await startShard(replicated, 'replicated');
  const write = await replyAfter(shard, () => shard.setPermit({ ...LEASE, isReplica: true }));
  expect(await write.done).toBe('OK');
});

test('fails commands once the wait has run out, until the permit returns', async () => {
  // The backend timeout would close the connection after one second, but does not apply to held replies.
  const options = { failureTimeoutMs: 400, backendTimeoutMs: 200 };
  const shard = await startShard(replicated, 'async', options);
  const write = await replyAfter(shard, () => shard.setPermit(LAPSED));
  const startMs = performance.now();
  const unsent = begin(shard.client, 'INCR n');
  expect(await write.done).toMatch(MAYBE_EXECUTED);
  expect(performance.now() - startMs).toBeGreaterThan(1200);
  expect(await unsent.done).toMatch(DOWN);
  expect(await query(shard.client, 'INCR n')).toMatch(DOWN);
  shard.setPermit(LEASE);
  expect(await query(shard.client, 'INCR n')).toBe('1');
});

test('reads a replica without a permit only while its role is replica', async () => {
  const shard = await startShard(replicated, 'replicated_strict');
  const { replica, replicaProxy, setPermit } = shard;
  setPermit(DEMOTED, replica);
  const reader = replicated.keep(await connectReadOnly(replicaProxy, 'first'));
  const script = "EVAL return(redis.call('GET',KEYS[1])) 1 first";
  expect(await query(reader, script)).toBe('1');
  // After a promotion the script could write, although the table still lists the server as a replica.
  setPermit(LAPSED, replica);
  const call = begin(reader, script);
  await overtake(shard);
  expect(call.replies).toEqual([]);
  setPermit(DEMOTED, replica);
  expect(await call.done).toMatch(MOVED);
});
