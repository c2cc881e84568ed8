// Cross-shard transactions on the standalone port of a proxy whose routing table lags behind that of another proxy.
import { RawClient } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { replyToString } from './standalone-fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { keysIn, Shards } from './shards.ts';

const SOON = { timeout: 50_000, interval: 10 };
const RANGES = ['0-8191', '8192-12000', '12001-16383'] as const;
const [local = '', stays = '', moves = ''] = RANGES.flatMap((range) => keysIn(range, 1));

let shards: Shards;
const added = createProxyServer({ ...RELAXED_TIMEOUTS, address: '127.0.0.1:0' });
let epoch = 0;

beforeAll(async () => {
  shards = await Shards.start(3);
  await added.listen();
});
beforeEach(() => assignLastRange(1, [0, 1, 2]));
afterEach(async () => {
  await shards.closeClients();
  await shards.flush();
});
afterAll(async () => {
  added.destroy();
  await shards.stop();
});

/** Tells the proxies in `recipients` that proxy `owner` serves the last range. Each proxy has one server. */
async function assignLastRange(owner: number, recipients: readonly number[]): Promise<void> {
  const proxies = [...shards.proxies, added];
  // The third proxy always has a slot, so that the others know it.
  const layout = [
    ['0-0', 2],
    ['1-8191', 0],
    [RANGES[1], 1],
    [RANGES[2], owner],
  ] as const;
  epoch++;
  for (const index of recipients) {
    const own = layout.filter(([, proxy]) => proxy === index);
    const others = layout.filter(([, proxy]) => proxy !== index);
    const server = shards.redis[index]!.address;
    await using control = await RawClient.connect(proxies[index]!.address);
    await control.command('UMCTL', 'SETREPL', `${epoch}`, 'NOFLAG', 'master', 'test', server, '0');
    await setCluster(
      proxies[index]!,
      own.map(([range]) => [server, range]),
      {
        epoch,
        roles: false,
        peers: others.map(([range, proxy]) => [proxies[proxy]!.address, range]),
      },
    );
  }
}

async function exec(...commands: readonly string[]): Promise<string | undefined> {
  const client = await shards.connect();
  return (await client.query('MULTI', ...commands, 'EXEC')).at(-1);
}

async function configure(server: number, name: string, value: string): Promise<void> {
  await using direct = await RawClient.connect(shards.redis[server]!.address);
  await direct.command('CONFIG', 'SET', name, value);
}

async function waitForPausedClient(server: RawClient): Promise<void> {
  const readInfo = async (): Promise<string> =>
    replyToString(await server.command('INFO', 'clients'));
  await expect.poll(readInfo, SOON).toContain('blocked_clients:1');
}

test.each([
  ['last', [local, stays, moves]],
  ['first', [moves, stays, local]],
])('splits a redirected part whose %s key has migrated', async (_, keys) => {
  await assignLastRange(2, [1, 2]);
  expect(await exec(...keys.map((key) => `INCR ${key}`))).toBe('[1 1 1]');
});

test('splits multi-key commands again and keeps the order for each key', async () => {
  await assignLastRange(2, [1, 2]);
  const reply = await exec(
    `SET ${moves} 1`,
    `MSET ${stays} 10 ${moves} 20`,
    `INCR ${moves}`,
    `MGET ${moves} ${stays}`,
    `DEL ${local} ${stays} ${moves}`,
  );
  expect(reply).toBe('[OK OK 21 [21 10] 2]');
});

test('runs a command for all servers once on each when keys have migrated', async () => {
  await assignLastRange(2, [1, 2]);
  const reply = exec(`SET ${stays} 1`, 'DBSIZE', `SET ${moves} 1`, `SET ${local} 1`);
  // The first proxy's own part has run, so the others were sent by the old routing table.
  const other = await shards.connect();
  await expect.poll(() => other.query(`GET ${local}`), SOON).toEqual(['1']);
  await assignLastRange(2, [0]);
  expect(await reply).toBe('[OK 1 OK OK]');
});

test('does not say EXECABORT for a rejected part when another part ran', async () => {
  const client = await shards.connect();
  // A server is not asked first about a command that needs no memory.
  await configure(0, 'min-replicas-to-write', '1');
  const replies = await client.query('MULTI', `DEL ${local}`, `INCR ${stays}`, 'EXEC');
  await configure(0, 'min-replicas-to-write', '0');
  expect(replies[3]).toMatch(/^\[ERR Transaction partially executed, .*: NOREPLICAS .* 1\]$/);
});

test('does not say EXECABORT when one part was rejected and another may have run', async () => {
  await using direct = await RawClient.connect(shards.redis[0]!.address);
  await using remote = await RawClient.connect(shards.redis[1]!.address);
  const client = await shards.connect();
  await client.query('MULTI', `DEL ${local}`, `DEL ${stays}`);
  await direct.command('CLIENT', 'PAUSE', '60000', 'WRITE');
  await remote.command('CLIENT', 'PAUSE', '60000', 'WRITE');
  const reply = client.query('EXEC');
  await Promise.all([direct, remote].map(waitForPausedClient));
  await direct.command('CLIENT', 'KILL', 'TYPE', 'normal');
  await direct.command('CLIENT', 'UNPAUSE');
  await configure(1, 'min-replicas-to-write', '1');
  await remote.command('CLIENT', 'UNPAUSE');
  const [text] = await reply;
  await configure(1, 'min-replicas-to-write', '0');
  expect(text).toMatch(/^ERR .* may have been executed$/);
});
