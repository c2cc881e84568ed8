import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { gunzipSync } from 'node:zlib';
import { parseSetCluster, buildSetCluster } from '@undermoon/cluster-meta';
import { systemClock } from '@undermoon/runtime/node';
import { RespWriter } from '@undermoon/resp';
import { afterEach, describe, expect, test } from 'vitest';
import { address, createCluster, epoch, freeProxy, stable } from '../../test/fixtures.ts';
import { replyAsProxy, PeerProxy } from '../../test/peer-proxy.ts';
import { VirtualClock } from '../../test/virtual-clock.ts';
import { buildDocuments } from '../core/documents.ts';
import { ProxyGateway } from './proxy-gateway.ts';

const BOTH = { repl: true, cluster: true };
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
});

async function peerProxy(): Promise<PeerProxy> {
  const peer = await new PeerProxy().listen();
  cleanups.push(() => peer.close());
  return peer;
}

function gateway(timeoutMs = 2000, compress = false, leaseMs = 0): ProxyGateway {
  const created = new ProxyGateway({
    clock: systemClock,
    timeoutMs,
    probeTimeoutMs: timeoutMs,
    compress,
    leaseMs,
  });
  cleanups.push(() => created.destroy());
  return created;
}

async function unusedAddress(): Promise<ReturnType<typeof address>> {
  const peer = await new PeerProxy().listen();
  const free = peer.address;
  await peer.close();
  return free;
}

const LEASE = { token: 0, leaseMs: 2000, epoch: epoch(7), isAlone: false, downSlots: 0 };

describe('a probe', () => {
  test('offers a lease, treats any reply as alive, and returns a numeric reply as the next token', async () => {
    const peer = await peerProxy();
    const proxies = gateway();
    expect(await proxies.probe(peer.address, LEASE)).toBeNull();
    peer.answer = () => Buffer.from('-NOAUTH Authentication required\r\n');
    expect(await proxies.probe(peer.address, LEASE)).toBeNull();
    peer.answer = () => Buffer.from(':4711\r\n');
    const alone = { ...LEASE, token: 42, isAlone: true, downSlots: 4096 };
    expect(await proxies.probe(peer.address, alone)).toBe(4711);
    expect(peer.commands).toEqual([
      ['UMCTL', 'LEASE', '0', '2000', '7'],
      ['UMCTL', 'LEASE', '0', '2000', '7'],
      ['UMCTL', 'LEASE', '42', '2000', '7', 'ALONE', 'DOWN', '4096'],
    ]);
    expect(peer.connectionCount).toBe(1);
  });

  test('a refused connection fails at once, and the next probe tries again', async () => {
    const free = await unusedAddress();
    const proxies = gateway();
    await expect(proxies.probe(free, LEASE)).rejects.toMatchObject({ code: 'PROXY_UNREACHABLE' });
    const peer = await new PeerProxy().listen(Number(free.split(':')[1]));
    cleanups.push(() => peer.close());
    await proxies.probe(free, LEASE);
    expect(proxies.connectionCount).toBe(1);
  });

  test('garbage is not a reply', async () => {
    const peer = await peerProxy();
    peer.answer = () => Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n');
    const proxies = gateway(1000);
    await expect(proxies.probe(peer.address, LEASE)).rejects.toMatchObject({
      code: expect.stringMatching(/^PROXY_/) as string,
    });
    peer.answer = replyAsProxy;
    await proxies.probe(peer.address, LEASE);
  });

  test('fails if the connection closes before the reply', async () => {
    const peer = await peerProxy();
    peer.answer = () => {
      peer.dropConnections();
      return null;
    };
    await expect(gateway().probe(peer.address, LEASE)).rejects.toMatchObject({
      code: 'PROXY_CONNECTION_LOST',
    });
  });

  test('times out each probe of a frozen proxy separately and leaks no connection', async () => {
    const peer = await peerProxy();
    const clock = new VirtualClock();
    const proxies = new ProxyGateway({
      clock,
      timeoutMs: 100,
      probeTimeoutMs: 100,
      compress: false,
      leaseMs: 0,
    });
    cleanups.push(() => proxies.destroy());
    await proxies.probe(peer.address, LEASE);
    peer.isFrozen = true;
    const first = catchRejection(proxies.probe(peer.address, LEASE));
    clock.advance(50);
    const second = catchRejection(proxies.probe(peer.address, LEASE));
    clock.advance(50);
    expect(await first).toMatchObject({ code: 'PROXY_TIMEOUT' });
    // A new probe opens a new connection instead of queuing behind the pending ones.
    const third = catchRejection(proxies.probe(peer.address, LEASE));
    clock.advance(50);
    expect(await second).toMatchObject({ code: 'PROXY_TIMEOUT' });
    clock.advance(50);
    expect(await third).toMatchObject({ code: 'PROXY_TIMEOUT' });
    expect(proxies.connectionCount).toBe(0);
    await peer.until(() => peer.connections.size === 0);
    peer.isFrozen = false;
    await proxies.probe(peer.address, LEASE);
    expect(peer.connections.size).toBe(1);
  });

  test('accepts timely replies to later probes after an earlier one timed out', async () => {
    const peer = await peerProxy();
    const proxies = gateway(10_000);
    const held: Buffer[] = [];
    peer.answer = () => {
      held.push(Buffer.from('+PONG\r\n'));
      return null;
    };
    const probes = [proxies.probe(peer.address, LEASE), proxies.probe(peer.address, LEASE)];
    await peer.until(() => held.length === 2);
    for (const socket of peer.connections) socket.write(Buffer.concat(held));
    expect(await Promise.all(probes)).toEqual([null, null]);
  });
});

describe('inspect', () => {
  test('returns the epoch and finished migrations, using the second connection', async () => {
    const peer = await peerProxy();
    peer.clusterEpoch = 7;
    peer.finished = [
      'demo MIGRATING 1 4096-8191 7 10.0.1.1:6001 10.0.1.1:7001 10.0.1.3:6001 10.0.1.3:7001',
    ];
    const proxies = gateway();
    await proxies.probe(peer.address, LEASE);
    const inspection = await proxies.inspect(peer.address);
    expect(inspection).toMatchObject({ epoch: 7, code: null });
    expect(inspection.tasks[0]?.slots.ranges).toEqual([[4096, 8191]]);
    expect(peer.connectionCount).toBe(2);
  });

  const LINES = [
    'role:master\n',
    'node_address:10.0.1.1:7001\n',
    'down_for_ms:7\n',
    'last_in_sync_ago_ms:-1\n',
  ];
  const servers = [
    {
      node: '10.0.1.1:7001',
      master: null,
      downForMs: 7,
      lastInSyncAgoMs: null,
      isUnresponsive: false,
      hasDataLoss: false,
    },
  ];

  test.each([
    [{ INFOMGR: '-ERR no' }, { epoch: 9, tasks: [], servers, code: 'PROXY_REFUSED' }],
    [{ INFOMGR: '*1\r\n$2\r\nno' }, { epoch: 9, tasks: [], servers, code: 'PROXY_BAD_REPLY' }],
    [{ GETEPOCH: '-ERR no' }, { epoch: null, tasks: [], servers, code: 'PROXY_REFUSED' }],
    // undermoon 0.6.2 reports no status.
    [
      { INFOREPL: '*1\r\n*2\r\n+role:master\r\n+node_address:a:1' },
      { epoch: 9, tasks: [], servers: [], code: null },
    ],
    // An error reply to INFOREPL does not fail the inspection.
    [{ INFOREPL: '-ERR no' }, { epoch: 9, tasks: [], servers: null, code: null }],
    [{ INFOREPL: ':1' }, { epoch: 9, tasks: [], servers: null, code: 'PROXY_BAD_REPLY' }],
  ])('an error or invalid reply leaves the other replies usable: %j', async (special, expected) => {
    const peer = await peerProxy();
    const repl = new RespWriter(2).array(1).array(LINES.length);
    for (const line of LINES) repl.bulk(line);
    const usual = { GETEPOCH: ':9', INFOMGR: '*0', INFOREPL: repl.take().toString() };
    const replies = new Map(Object.entries({ ...usual, ...special }));
    peer.answer = ([, name = '']) => Buffer.from(`${replies.get(name)?.replace(/\r\n$/, '')}\r\n`);
    expect(await gateway().inspect(peer.address)).toEqual(expected);
  });

  test('times out without a reply', async () => {
    const peer = await peerProxy();
    peer.isFrozen = true;
    const proxies = gateway(100);
    await expect(proxies.inspect(peer.address)).rejects.toMatchObject({ code: 'PROXY_TIMEOUT' });
    expect(proxies.connectionCount).toBe(0);
  });
});

describe('push', () => {
  const A = address('10.0.1.1:6001');
  const B = address('10.0.1.2:6001');
  const CLUSTER = createCluster('demo', 7, [
    { proxies: [A, B], position: 'normal', parts: [[stable(0, 8191)], [stable(8192, 16_383)]] },
  ]);
  const META = buildDocuments(CLUSTER, [])[0]!.meta;

  test("SETREPL, then SETCLUSTER, both with the document's epoch", async () => {
    const peer = await peerProxy();
    const result = await gateway().push(peer.address, META, BOTH);
    expect(result).toEqual({ repl: { kind: 'ok' }, cluster: { kind: 'ok' }, code: null });
    expect(peer.commands.map((args) => args.slice(1, 4))).toEqual([
      ['SETREPL', '7', 'NOFLAG'],
      ['SETCLUSTER', 'v2', '7'],
    ]);
    expect([peer.replEpoch, peer.clusterEpoch]).toEqual([7, 7]);
    expect(peer.connectionCount).toBe(1);
  });

  test('announces leases before sending roles', async () => {
    const peer = await peerProxy();
    await gateway(2000, false, 1500).push(peer.address, META, BOTH);
    expect(peer.commands.map((args) => args.slice(1, 4))).toEqual([
      ['LEASE', '0', '1500'],
      ['SETREPL', '7', 'NOFLAG'],
      ['SETCLUSTER', 'v2', '7'],
    ]);
  });

  test('continues with SETCLUSTER after OLD_EPOCH to SETREPL', async () => {
    const peer = await peerProxy();
    peer.replEpoch = 8;
    const result = await gateway().push(peer.address, META, BOTH);
    expect(result).toEqual({ repl: { kind: 'old' }, cluster: { kind: 'ok' }, code: null });
    const only = await gateway().push(peer.address, META, { repl: false, cluster: true });
    expect(only).toEqual({ repl: null, cluster: { kind: 'old' }, code: null });
  });

  test('stops after a rejected SETREPL, and drops the connection on NOT_MY_META', async () => {
    const peer = await peerProxy();
    const proxies = gateway();
    peer.answer = () => Buffer.from('-TRY_AGAIN\r\n');
    expect(await proxies.push(peer.address, META, BOTH)).toMatchObject({ code: 'PROXY_TRY_AGAIN' });
    expect(peer.commands).toHaveLength(1);
    expect(peer.connections.size).toBe(1);
    peer.answer = () => Buffer.from('-ERR_NOT_MY_META\r\n');
    expect(await proxies.push(peer.address, META, BOTH)).toMatchObject({
      code: 'PROXY_NOT_MY_META',
      repl: null,
    });
    await peer.until(() => peer.connections.size === 0);
  });

  test('returns the SETREPL result when SETCLUSTER fails', async () => {
    const peer = await peerProxy();
    peer.answer = (args) => (args[1] === 'SETREPL' ? replyAsProxy(args, peer) : null);
    expect(await gateway(150).push(peer.address, META, BOTH)).toEqual({
      repl: { kind: 'ok' },
      cluster: null,
      code: 'PROXY_TIMEOUT',
    });
  });

  test('treats a warning as success', async () => {
    const peer = await peerProxy();
    peer.answer = (args) =>
      args[1] === 'SETREPL' ? Buffer.from('+OK\r\n') : Buffer.from('+WARNING: config\r\n');
    const result = await gateway().push(peer.address, META, BOTH);
    expect(result.cluster).toEqual({ kind: 'warning', text: 'WARNING: config' });
  });

  test('compressed: one blob, which unpacks to the same metadata', async () => {
    const peer = await peerProxy();
    await gateway(2000, true).push(peer.address, META, BOTH);
    const args = peer.received('UMCTL', 'SETCLUSTER')[0]!;
    expect(args.slice(1, 5)).toEqual(['SETCLUSTER', 'v2', '7', 'COMPRESS']);
    expect(args).toHaveLength(6);
    const inflated: unknown = JSON.parse(gunzipSync(Buffer.from(args[5]!, 'base64')).toString());
    expect(inflated).toMatchObject({ cluster_name: 'demo' });
    const parsed = parseSetCluster(args.slice(2));
    expect(parsed).toMatchObject({ ok: true, value: { clusterName: 'demo', epoch: 7 } });
    expect(parsed.ok && parsed.value.local).toEqual(buildSetCluster(META).local);
  });

  test('a free proxy gets an empty cluster name', async () => {
    const peer = await peerProxy();
    await gateway().push(peer.address, freeProxy(A, 8), BOTH);
    expect(peer.commands[0]!.slice(1, 7)).toEqual([
      'SETREPL',
      '8',
      'NOFLAG',
      'master',
      '',
      '10.0.1.1:7001',
    ]);
    expect(peer.commands[1]!.slice(1, 7)).toEqual([
      'SETCLUSTER',
      'v2',
      '8',
      'NOFLAG',
      '',
      'CONFIG',
    ]);
    expect(peer.clusterEpoch).toBe(epoch(8));
  });
});

describe('lifetime', () => {
  test('closes the connections of a removed proxy and opens no new ones', async () => {
    const peer = await peerProxy();
    const proxies = gateway();
    await proxies.probe(peer.address, LEASE);
    await proxies.inspect(peer.address);
    expect(proxies.connectionCount).toBe(2);
    proxies.forget(peer.address);
    await peer.until(() => peer.connections.size === 0);
    expect(proxies.connectionCount).toBe(0);
  });

  test('destroy fails pending and later commands', async () => {
    const peer = await peerProxy();
    peer.isFrozen = true;
    const proxies = gateway(60_000);
    const probe = catchRejection(proxies.probe(peer.address, LEASE));
    const inspection = catchRejection(proxies.inspect(peer.address));
    await peer.until(() => peer.commands.length === 4);
    proxies.destroy();
    expect(await probe).toMatchObject({ code: expect.any(String) as string });
    expect(await inspection).toMatchObject({ code: expect.any(String) as string });
    await expect(proxies.probe(peer.address, LEASE)).rejects.toMatchObject({ code: 'CLOSED' });
    await peer.until(() => peer.connections.size === 0);
  });

  test('a probe that shares a hanging connection attempt still gets its full timeout', async () => {
    const target = await hangingAddress();
    const clock = new VirtualClock();
    const proxies = new ProxyGateway({
      clock,
      timeoutMs: 60_000,
      probeTimeoutMs: 60_000,
      compress: false,
      leaseMs: 0,
    });
    cleanups.push(() => proxies.destroy());
    const outcomes: string[] = [];
    const probe = async (name: string): Promise<void> => {
      await expect(proxies.probe(target, LEASE)).rejects.toMatchObject({ code: 'PROXY_TIMEOUT' });
      outcomes.push(name);
    };
    const first = probe('first');
    clock.advance(30_000);
    const second = probe('second');
    clock.advance(30_000);
    await first;
    await turns(10);
    // The first probe abandoned the connection, and the second opened a new one.
    expect(proxies.connectionCount).toBe(1);
    clock.advance(29_999);
    await turns(10);
    expect(outcomes).toEqual(['first']);
    clock.advance(1);
    await second;
    expect(proxies.connectionCount).toBe(0);
    expect(clock.timerCount).toBe(0);
  });
});

/** Resolves with the rejection reason, or `null`. Attaches its handler immediately to avoid an unhandled rejection. */
function catchRejection(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => null,
    (error: unknown) => error,
  );
}

/** Yields to the event loop `count` times. */
async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve));
}

/** Returns the address of a stopped process with a full backlog, so that connecting hangs. */
async function hangingAddress(): Promise<ReturnType<typeof address>> {
  const script =
    "const s = require('net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => console.log(s.address().port))";
  const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  const fillers: Socket[] = [];
  cleanups.push(async () => {
    for (const filler of fillers) filler.destroy();
    child.kill('SIGKILL');
    await once(child, 'exit');
  });
  const [chunk] = (await once(child.stdout, 'data')) as [Buffer];
  const port = Number(chunk.toString());
  child.kill('SIGSTOP');
  for (let index = 0; index < 4; index++) fillers.push(connect(port, '127.0.0.1'));
  await Promise.all([once(fillers[0]!, 'connect'), once(fillers[1]!, 'connect')]);
  return address(`127.0.0.1:${port}`);
}
