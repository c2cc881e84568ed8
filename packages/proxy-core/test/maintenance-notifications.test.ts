import type { RespValue } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { RawClient } from '@undermoon/testkit';
import { createClient } from 'redis';
import { expect, it, onTestFinished } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { getReplyValue, MigrationFixture } from './migration/migration-fixture.ts';

/** Hashes to slot 3300, which the first proxy owns at the start. */
const KEY = 'b';
const SOON = { interval: 10 };
const DRAINED = [null, '0-16383'];
const ANY_ID = expect.any(Number) as number;

let fixture: MigrationFixture;

async function start(options: ProxyServerOptions = {}): Promise<void> {
  fixture = await MigrationFixture.start(2, { standaloneAddress: '127.0.0.1:0', ...options });
  onTestFinished(() => fixture.stop());
  await fixture.sendMetadata(['0-8191', '8192-16383']);
}

const getCluster = (index: number): string => fixture.proxies[index]!.address;
const getStandalone = (index: number): string => fixture.proxies[index]!.standaloneAddress!;
const toPlain = (reply: RespValue): unknown =>
  'items' in reply ? reply.items.map(toPlain) : getReplyValue(reply);
const nextPush = async (client: RawClient): Promise<unknown> => toPlain(await client.reply());
const query = async (client: RawClient, line: string): Promise<unknown> =>
  toPlain(await client.command(...line.split(' ')));

/** Connects as a client that asks for notifications, and is sent those of its port while it is idle. */
async function connect(address: string, ...lines: readonly string[]): Promise<RawClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  await client.command('HELLO', '3');
  const isClusterPort = fixture.proxies.some((proxy) => proxy.address === address);
  await query(client, `CLIENT SETINFO LIB-NAME ${isClusterPort ? 'node-redis' : 'go-redis'}`);
  await query(client, 'CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip');
  for (const line of lines) await query(client, line);
  return client;
}

function leaveCluster(): Promise<RespValue> {
  return fixture.query(0, 'UMCTL', 'SETCLUSTER', 'v2', `${++fixture.epoch}`, 'NOFLAG', '');
}

it.each([1, 2])(
  'announces a change of master on the cluster port (%i threads)',
  async (threads) => {
    await start({ threads });
    const clients = [await connect(getCluster(0)), await connect(getCluster(0))];
    await fixture.sendMetadata(DRAINED);
    const id = fixture.epoch * 16_384;
    for (const client of clients) {
      expect(await nextPush(client)).toEqual(['SMIGRATING', id, '0-8191']);
      expect(await nextPush(client)).toEqual([
        'SMIGRATED',
        id,
        [[getCluster(0), getCluster(1), '0-8191']],
      ]);
    }
    expect(getReplyValue(await fixture.query(0, 'GET', KEY))).toBe(`MOVED 3300 ${getCluster(1)}`);
  },
);

it('redirects go-redis after SMIGRATED, in case it reloads an outdated slot map', async () => {
  await start();
  const client = await connect(getCluster(0), 'CLIENT SETINFO LIB-NAME go-redis(,go1.26)');
  await fixture.sendMetadata(DRAINED);
  expect(await query(client, `GET ${KEY}`)).toContain('SMIGRATING');
  expect(await nextPush(client)).toContain('SMIGRATED');
  expect(await nextPush(client)).toBe(`MOVED 3300 ${getCluster(1)}`);
});

it('keeps commands for the whole node on this node after SMIGRATED', async () => {
  await start();
  const client = await connect(getCluster(0), `SET ${KEY} 1`);
  await fixture.query(1, 'SET', 'a', '1');
  await fixture.sendMetadata(['0-4095', '4096-16383']);
  await client.replies(2);
  expect(await query(client, 'SCAN 0 COUNT 1000')).toEqual(['0', [KEY]]);
  expect(await query(client, 'FLUSHDB')).toBe('OK');
  expect(getReplyValue(await fixture.query(1, 'GET', 'a'))).toBe('1');
});

it('announces a running migration to a new client, and its end if it is cancelled', async () => {
  await start();
  // The destination does not learn of the migration, so it cannot complete.
  const migration = { range: '4096-8191', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.sendMetadata(['0-4095', '8192-16383'], [migration], [0]);
  const client = await connect(getCluster(0));
  expect(await nextPush(client)).toEqual(['SMIGRATING', ANY_ID, '4096-8191']);
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  expect(await nextPush(client)).toEqual(['SMIGRATED', 0, [[getCluster(0), getCluster(0), '0']]]);
});

const HANDSHAKE_IN_DATABASE_1 = [
  'CLIENT MAINT_NOTIFICATIONS OFF',
  'SELECT 1',
  'CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip',
];

it('moves only those standalone clients of a drained proxy that can follow', async () => {
  await start();
  const staying = await Promise.all(
    [
      ['CLIENT MAINT_NOTIFICATIONS OFF'],
      ['CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none'],
      ['CLIENT SETINFO LIB-NAME redis-py'],
      ['CLIENT SETINFO LIB-NAME node-redis'],
      ['CLIENT SETINFO LIB-NAME other'],
      ['SELECT 1'],
      [`WATCH ${KEY}`, 'UNWATCH'],
      ['SUBSCRIBE news'],
      ['CLIENT TRACKING ON'],
    ].map((lines) => connect(getStandalone(0), ...lines)),
  );
  const client = await connect(getStandalone(0));
  const inDatabase = await connect(getStandalone(0), ...HANDSHAKE_IN_DATABASE_1);
  await fixture.sendMetadata(DRAINED);
  expect(await nextPush(inDatabase)).toEqual(['MOVING', ANY_ID, 120, getStandalone(1)]);
  expect(await nextPush(client)).toEqual(['MOVING', ANY_ID, 120, getStandalone(1)]);
  expect(await query(client, `SET ${KEY} 1`)).toBe('OK');
  for (const other of staying) {
    // The tracking client gets invalidations first.
    let reply = await query(other, 'PING');
    while (reply !== 'PONG') reply = await nextPush(other);
    expect(other.receivedBytes.toString()).not.toContain('MOVING');
  }
});

it('names the load balancer at shutdown, or no address if the client wants none', async () => {
  await start({ announceStandaloneAddress: 'redis.example.com:6379' });
  // Without peers to ask, the result does not depend on the time limit of the shutdown.
  await fixture.sendMetadata(['0-16383', null]);
  const named = await connect(getStandalone(0));
  const unnamed = await connect(
    getStandalone(0),
    'CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none',
  );
  const closed = fixture.proxies[0]!.close();
  expect(await nextPush(named)).toEqual(['MOVING', ANY_ID, 120, 'redis.example.com:6379']);
  expect(await nextPush(unnamed)).toEqual(['MOVING', ANY_ID, 1, null]);
  await Promise.all([named.close(), unnamed.close(), closed]);
});

it.each([
  [{ standaloneAddress: '0.0.0.0:0' }, null],
  [
    { standaloneAddress: '0.0.0.0:0', clientHost: 'localhost' },
    expect.stringMatching(/^localhost:\d+$/),
  ],
])('does not guess the address of a wildcard listener: %j', async (options, expected) => {
  await start({ ...options, protectedMode: false, allowUnauthenticatedControl: true });
  expect(toPlain(await fixture.query(1, 'UMCTL', 'ENDPOINT', 'test'))).toEqual(expected);
});

it.each([false, true])(
  'lets node-redis reconnect after a drain (disableClientInfo: %s)',
  async (disableClientInfo) => {
    await start();
    const client = createClient({ url: `redis://${getStandalone(0)}`, disableClientInfo });
    await client.on('error', () => undefined).connect();
    onTestFinished(() => client.destroy());
    const other = await connect(getStandalone(0));
    await fixture.sendMetadata(DRAINED);
    expect(await nextPush(other)).toContain('MOVING');
    // A notification would arrive before this reply, and the next command would wait for the move.
    await client.ping();
    const { id, laddr } = await client.clientInfo();
    expect(laddr).toBe(getStandalone(0));
    const reconnected = new Promise((resolve) => client.once('ready', resolve));
    expect(await query(other, `CLIENT KILL ID ${id}`)).toBe(1);
    await reconnected;
    expect(await client.set(KEY, '1')).toBe('OK');
  },
);

it.each([1, 2])(
  'serves standalone clients after a scale-in, but never from another cluster (%i threads)',
  async (threads) => {
    await start({ threads });
    const client = await connect(getStandalone(0), 'CLIENT MAINT_NOTIFICATIONS OFF');
    await fixture.sendMetadata(DRAINED);
    await leaveCluster();
    expect(await query(client, `SET ${KEY} 1`)).toBe('OK');
    expect(getReplyValue(await fixture.query(1, 'GET', KEY))).toBe('1');
    await fixture.query(0, 'UMCTL', 'SETCLUSTER', 'v2', `${++fixture.epoch}`, 'NOFLAG', 'other');
    await client.closed;
  },
);

/** Makes a proxy the only member of another cluster. */
async function joinOtherCluster(index: number): Promise<void> {
  const [epoch, server] = [`${++fixture.epoch}`, fixture.redis[index]!.address];
  await fixture.query(index, 'UMCTL', 'SETREPL', epoch, 'NOFLAG', 'master', 'other', server, '0');
  const metadata = ['v2', epoch, 'NOFLAG', 'other', server, '1', '0-16383'];
  expect(toPlain(await fixture.query(index, 'UMCTL', 'SETCLUSTER', ...metadata))).toBe('OK');
}

it('does not move clients to a proxy that has joined another cluster', async () => {
  await start();
  const client = await connect(getStandalone(0));
  await joinOtherCluster(1);
  await Promise.all([fixture.proxies[0]!.close(), client.closed]);
  expect(client.receivedBytes.toString()).not.toContain('MOVING');
});

it.each(['redirects', 'is down'])(
  'does not run a waiting command in the next cluster if its owner %s',
  async (state) => {
    await start();
    const client = await connect(getStandalone(0), 'CLIENT MAINT_NOTIFICATIONS OFF');
    if (state === 'is down') fixture.proxies[1]!.destroy();
    // Only the first proxy learns of the drain, so each of them considers the other the owner.
    await fixture.sendMetadata(DRAINED, [], [0]);
    await client.send(`SET ${KEY} 1\r\n`);
    await expect
      .poll(async () => toPlain(await fixture.query(0, 'CLIENT', 'LIST')), SOON)
      .toContain('cmd=set');
    await joinOtherCluster(0);
    await client.closed;
    expect(getReplyValue(await fixture.query(0, 'EXISTS', KEY))).toBe(0);
  },
);

it.each([1, 2])('stops forwarding once former peer %i serves another cluster', async (peer) => {
  // Forwarding must not end by its time limit.
  const after: Clock['after'] = (ms, callback) =>
    systemClock.after(ms < 10_000 ? ms : 100 * ms, callback);
  const clock = { ...systemClock, after };
  fixture = await MigrationFixture.start(3, { standaloneAddress: '127.0.0.1:0', clock });
  onTestFinished(() => fixture.stop());
  await fixture.sendMetadata([null, '0-8191', '8192-16383']);
  const client = await connect(getStandalone(0), 'CLIENT MAINT_NOTIFICATIONS OFF');
  await joinOtherCluster(peer);
  await leaveCluster();
  await client.closed;
  await using later = await RawClient.connect(getStandalone(0));
  expect(await query(later, `SET ${KEY} 1`)).toMatch(/^CLUSTERDOWN /);
});
