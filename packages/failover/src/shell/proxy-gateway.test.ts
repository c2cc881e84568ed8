import { gunzipSync } from 'node:zlib';
import { encodeHeartbeat, parseSetCluster, buildSetCluster } from '@undermoon/cluster-meta';
import { Secret } from '@undermoon/runtime/node';
import { RespWriter } from '@undermoon/resp';
import { afterEach, describe, expect, test } from 'vitest';
import {
  address,
  createCluster,
  createHeartbeat,
  epoch,
  freeProxy,
  stable,
} from '../../test/fixtures.ts';
import { replyAsProxy, PeerProxy } from '../../test/peer-proxy.ts';
import { VirtualClock } from '../../test/virtual-clock.ts';
import { buildDocuments } from '../core/documents.ts';
import { ProxyGateway, type ProxyGatewayOptions } from './proxy-gateway.ts';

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

const TIMEOUT_MS = 30_000;

/** Its requests time out only when the test advances the clock. */
function gateway(options: Partial<ProxyGatewayOptions> = {}): ProxyGateway {
  const created = new ProxyGateway({
    clock: new VirtualClock(),
    timeoutMs: TIMEOUT_MS,
    failureTimeoutMs: TIMEOUT_MS,
    compress: false,
    ...options,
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

describe('a probe', () => {
  test('tells a heartbeat from a 0.6.2 proxy and from other errors', async () => {
    const peer = await peerProxy();
    const proxies = gateway();
    expect(await proxies.probe(peer.address, 0)).toEqual({ ok: true, value: null });
    peer.handler = () => Buffer.from('-NOAUTH Authentication required\r\n');
    expect(await proxies.probe(peer.address, 0)).toMatchObject({
      ok: false,
      message: 'NOAUTH Authentication required',
    });
    peer.handler = () => Buffer.from('+OK\r\n');
    expect(await proxies.probe(peer.address, 0)).toMatchObject({ code: 'PROXY_BAD_REPLY' });
    peer.handler = () => new RespWriter(2).bulk(encodeHeartbeat(createHeartbeat())).take();
    expect(await proxies.probe(peer.address, 4096)).toEqual({ ok: true, value: createHeartbeat() });
    expect(peer.commands.slice(2)).toEqual([
      ['UMCTL', 'HEARTBEAT', 'TIMEOUT', expect.stringMatching(/^\d+$/)],
      ['UMCTL', 'HEARTBEAT', 'TIMEOUT', expect.stringMatching(/^\d+$/), 'DOWN', '4096'],
    ]);
    expect(peer.connectionCount).toBe(1);
  });

  test.each(['old', 'new'])(
    'repeats a probe, and takes the reply on the %s connection',
    async (which) => {
      const [peer, clock] = [await peerProxy(), new VirtualClock()];
      const proxies = gateway({ clock });
      peer.isFrozen = true;
      const probe = proxies.probe(peer.address, 0);
      await peer.until(() => peer.commands.length === 1);
      clock.advance(TIMEOUT_MS / 10);
      await peer.until(() => peer.commands.length === 2);
      [...peer.connections][which === 'old' ? 0 : 1]?.write('-Invalid sub command\r\n');
      expect(await probe).toEqual({ ok: true, value: null });
      expect(proxies.connectionCount).toBe(1);
    },
  );

  test('does not take a Redis server on the port of a proxy for a sign of life', async () => {
    const peer = await peerProxy();
    peer.handler = () =>
      Buffer.from("-ERR unknown command 'UMCTL', with args beginning with: \r\n");
    await expect(gateway().probe(peer.address, 0)).rejects.toMatchObject({
      code: 'PROXY_UNREACHABLE',
    });
  });

  test('treats a rejected password as a reply', async () => {
    const peer = await peerProxy();
    peer.handler = () => Buffer.from('-WRONGPASS invalid username-password pair\r\n');
    const reply = await gateway({ controlPassword: new Secret('wrong') }).probe(peer.address, 0);
    expect(reply).toMatchObject({ ok: false, code: 'PROXY_AUTH_FAILED' });
  });

  test('a refused connection fails at once, and the next probe tries again', async () => {
    const free = await unusedAddress();
    const proxies = gateway();
    await expect(proxies.probe(free, 0)).rejects.toMatchObject({ code: 'PROXY_UNREACHABLE' });
    const peer = await new PeerProxy().listen(Number(free.split(':')[1]));
    cleanups.push(() => peer.close());
    await proxies.probe(free, 0);
    expect(proxies.connectionCount).toBe(1);
  });

  test('garbage is not a reply', async () => {
    const peer = await peerProxy();
    peer.handler = () => Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n');
    const proxies = gateway();
    await expect(proxies.probe(peer.address, 0)).rejects.toMatchObject({
      code: expect.stringMatching(/^PROXY_/) as string,
    });
    peer.handler = replyAsProxy;
    await proxies.probe(peer.address, 0);
  });

  test('fails if the connection closes before the reply', async () => {
    const peer = await peerProxy();
    peer.handler = () => {
      peer.dropConnections();
      return null;
    };
    await expect(gateway().probe(peer.address, 0)).rejects.toMatchObject({
      code: 'PROXY_CONNECTION_LOST',
    });
  });

  test('times out on a frozen proxy and leaks no connection', async () => {
    const peer = await peerProxy();
    const clock = new VirtualClock();
    const proxies = gateway({ clock, failureTimeoutMs: 100 });
    await proxies.probe(peer.address, 0);
    peer.isFrozen = true;
    const first = catchRejection(proxies.probe(peer.address, 0));
    clock.advance(100);
    expect(await first).toMatchObject({ code: 'PROXY_TIMEOUT' });
    expect(proxies.connectionCount).toBe(0);
    await peer.until(() => peer.connections.size === 0);
    peer.isFrozen = false;
    await proxies.probe(peer.address, 0);
    expect(peer.connections.size).toBe(1);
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
    await proxies.probe(peer.address, 0);
    const inspection = await proxies.inspect(peer.address);
    expect(inspection).toMatchObject({ epoch: 7, code: null });
    expect(inspection.tasks[0]?.slots.ranges).toEqual([[4096, 8191]]);
    expect(peer.connectionCount).toBe(2);
  });

  test.each([
    [{ INFOMGR: '-ERR no' }, { epoch: 9, tasks: [], code: 'PROXY_REFUSED' }],
    [{ INFOMGR: '*1\r\n$2\r\nno' }, { epoch: 9, tasks: [], code: 'PROXY_BAD_REPLY' }],
    [{ GETEPOCH: '-ERR no' }, { epoch: null, tasks: [], code: 'PROXY_REFUSED' }],
  ])('an error or invalid reply leaves the other reply usable: %j', async (special, expected) => {
    const peer = await peerProxy();
    const replies = new Map(Object.entries({ GETEPOCH: ':9', INFOMGR: '*0', ...special }));
    peer.handler = ([, name = '']) => Buffer.from(`${replies.get(name)}\r\n`);
    expect(await gateway().inspect(peer.address)).toEqual(expected);
  });

  test('times out without a reply', async () => {
    const peer = await peerProxy();
    peer.isFrozen = true;
    const clock = new VirtualClock();
    const proxies = gateway({ clock });
    const inspection = catchRejection(proxies.inspect(peer.address));
    await peer.until(() => peer.commands.length > 0);
    clock.advance(TIMEOUT_MS);
    expect(await inspection).toMatchObject({ code: 'PROXY_TIMEOUT' });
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
    const result = await gateway().push(peer.address, META, BOTH, null);
    expect(result).toEqual({ repl: { kind: 'ok' }, cluster: { kind: 'ok' }, code: null });
    expect(peer.commands.map((args) => args.slice(1, 4))).toEqual([
      ['SETREPL', '7', 'NOFLAG'],
      ['SETCLUSTER', 'v2', '7'],
    ]);
    expect([peer.replEpoch, peer.clusterEpoch]).toEqual([7, 7]);
    expect(peer.connectionCount).toBe(1);
  });

  test('sends nothing if the users are redacted', async () => {
    const peer = await peerProxy();
    const { code } = await gateway().push(peer.address, { ...META, users: 'redacted' }, BOTH, null);
    expect([code, peer.commands]).toEqual(['USERS_REDACTED', []]);
  });

  test('names the boot ID in both commands, and reconnects if it is wrong', async () => {
    const peer = await peerProxy();
    const proxies = gateway();
    const lease = { bootId: 'b1', leaseMs: 1500 };
    await proxies.probe(peer.address, 0);
    await proxies.push(peer.address, META, BOTH, lease);
    expect(peer.received('UMCTL', 'SETREPL')[0]?.[3]).toBe('BOOT=b1,LEASE=1500');
    expect(peer.received('UMCTL', 'SETCLUSTER')[0]?.[4]).toBe('BOOT=b1');
    peer.handler = () => Buffer.from('-WRONG_BOOT_ID\r\n');
    expect(await proxies.push(peer.address, META, BOTH, lease)).toMatchObject({
      code: 'PROXY_RESTARTED',
    });
    await peer.until(() => peer.connections.size === 0);
  });

  test('continues with SETCLUSTER after OLD_EPOCH to SETREPL', async () => {
    const peer = await peerProxy();
    peer.replEpoch = 8;
    const result = await gateway().push(peer.address, META, BOTH, null);
    expect(result).toEqual({ repl: { kind: 'old' }, cluster: { kind: 'ok' }, code: null });
    const only = await gateway().push(peer.address, META, { repl: false, cluster: true }, null);
    expect(only).toEqual({ repl: null, cluster: { kind: 'old' }, code: null });
  });

  test('stops after a rejected SETREPL, and drops the connection on NOT_MY_META', async () => {
    const peer = await peerProxy();
    const proxies = gateway();
    peer.handler = () => Buffer.from('-TRY_AGAIN\r\n');
    expect(await proxies.push(peer.address, META, BOTH, null)).toMatchObject({
      code: 'PROXY_TRY_AGAIN',
    });
    expect(peer.commands).toHaveLength(1);
    expect(peer.connections.size).toBe(1);
    peer.handler = () => Buffer.from('-ERR_NOT_MY_META\r\n');
    expect(await proxies.push(peer.address, META, BOTH, null)).toMatchObject({
      code: 'PROXY_NOT_MY_META',
      repl: null,
    });
    await peer.until(() => peer.connections.size === 0);
  });

  test('returns the SETREPL result when SETCLUSTER fails', async () => {
    const peer = await peerProxy();
    peer.handler = (args) => (args[1] === 'SETREPL' ? replyAsProxy(args, peer) : null);
    const clock = new VirtualClock();
    const pushed = gateway({ clock }).push(peer.address, META, BOTH, null);
    await peer.until(() => peer.received('UMCTL', 'SETCLUSTER').length > 0);
    clock.advance(TIMEOUT_MS);
    expect(await pushed).toEqual({
      repl: { kind: 'ok' },
      cluster: null,
      code: 'PROXY_TIMEOUT',
    });
  });

  test('treats a warning as success', async () => {
    const peer = await peerProxy();
    peer.handler = (args) =>
      args[1] === 'SETREPL' ? Buffer.from('+OK\r\n') : Buffer.from('+WARNING: config\r\n');
    const result = await gateway().push(peer.address, META, BOTH, null);
    expect(result.cluster).toEqual({ kind: 'warning', text: 'WARNING: config' });
  });

  test('compressed: one blob, which unpacks to the same metadata', async () => {
    const peer = await peerProxy();
    await gateway({ compress: true }).push(peer.address, META, BOTH, null);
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
    await gateway().push(peer.address, freeProxy(A, 8), BOTH, null);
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
    await proxies.probe(peer.address, 0);
    await proxies.inspect(peer.address);
    expect(proxies.connectionCount).toBe(2);
    proxies.forget(peer.address);
    await peer.until(() => peer.connections.size === 0);
    expect(proxies.connectionCount).toBe(0);
  });

  test('destroy fails pending and later commands', async () => {
    const peer = await peerProxy();
    peer.isFrozen = true;
    const proxies = gateway();
    const probe = catchRejection(proxies.probe(peer.address, 0));
    const inspection = catchRejection(proxies.inspect(peer.address));
    await peer.until(() => peer.commands.length === 3);
    proxies.destroy();
    expect(await probe).toMatchObject({ code: expect.any(String) as string });
    expect(await inspection).toMatchObject({ code: expect.any(String) as string });
    await expect(proxies.probe(peer.address, 0)).rejects.toMatchObject({ code: 'CLOSED' });
    await peer.until(() => peer.connections.size === 0);
  });
});

/** Resolves with the rejection reason, or `null`. Attaches its handler immediately to avoid an unhandled rejection. */
function catchRejection(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => null,
    (error: unknown) => error,
  );
}
