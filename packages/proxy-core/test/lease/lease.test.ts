import { encodeCommand } from '@undermoon/resp';
import { freePort, RawClient } from '@undermoon/testkit';
import { afterEach, describe, expect, test } from 'vitest';
import { createProxyServer, type ProxyServer, type ProxyServerOptions } from '../../src/index.ts';
import { RELAXED_TIMEOUTS } from '../fixture.ts';
import { useServers } from '../use-servers.ts';
import { query } from '../use-replicated.ts';
import { ScriptedCoordinator, setMaster, startBlackhole } from './lease-fixture.ts';

const LEASE_MS = 500;
/** Long enough for a loaded machine to reply in time. */
const LONG_LEASE_MS = 3000;
const LONG_POLL = { timeout: 20_000 };
const REFUSED = /^CLUSTERDOWN .*cannot confirm that it still owns the slot/;

const servers = useServers(1);
const proxies: ProxyServer[] = [];
afterEach(() => {
  for (const proxy of proxies.splice(0)) proxy.destroy();
});

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    backendWaitMs: 2000,
    ...options,
  });
  await proxy.listen();
  proxies.push(proxy);
  return proxy;
}

const master = (): string => servers[0]?.address ?? '';

async function fetchInfo(client: RawClient, name: string): Promise<string> {
  const text = await query(client, 'INFO undermoon');
  return new RegExp(`^${name}:(.*)\r$`, 'm').exec(text)?.[1] ?? '(none)';
}

async function isFenced(client: RawClient): Promise<boolean> {
  return Number(await fetchInfo(client, 'fenced_ms')) > 0;
}

describe.each([{ threads: 1 }, { threads: 3 }])('with $threads event loops', ({ threads }) => {
  test('queues and then rejects commands without a lease, until one is granted', async () => {
    await using partner = await startBlackhole();
    const proxy = await startProxy({ threads, balanceClients: 'at-once' });
    await setMaster(proxy.address, master(), partner.address);
    const clients = await Promise.all([1, 2, 3].map(() => RawClient.connect(proxy.address)));
    const [client] = clients as [RawClient];
    for (const each of clients) expect(await query(each, 'INCR a')).toMatch(/^[123]$/);
    await using coordinator = await ScriptedCoordinator.connect(proxy.address);
    await coordinator.renew(LEASE_MS, '1');
    expect(await query(client, 'INCR a')).toBe('4');
    await expect.poll(() => isFenced(client)).toBe(true);
    // Commands are queued for a while before being rejected, and a new lease releases them.
    const waiting = Promise.all(clients.map((each) => query(each, 'INCR a')));
    await coordinator.renew(LEASE_MS, '1');
    expect((await waiting).toSorted()).toEqual(['5', '6', '7']);
    await expect.poll(() => isFenced(client)).toBe(true);
    for (const each of clients) {
      expect(await query(each, 'INCR a')).toMatch(REFUSED);
      expect(await query(each, 'GET a')).toMatch(REFUSED);
    }
    // The proxy itself still replies.
    expect(await query(client, 'PING')).toBe('PONG');
    expect(await query(client, 'CLUSTER MYID')).toHaveLength(40);
    expect(await query(client, 'UMCTL GETEPOCH')).toBe('1');
    await coordinator.renew(LEASE_MS, '1');
    expect(await query(client, 'GET a')).toBe('7');
    await Promise.all(clients.map((each) => each.close()));
  });
});

test('reports a failed cluster state while any local or remote slot owner is down', async () => {
  await using partner = await startBlackhole();
  const proxy = await startProxy();
  await setMaster(proxy.address, master(), partner.address);
  await using client = await RawClient.connect(proxy.address);
  // Once leases are enabled, an empty master waits for the partner proxy, which is unresponsive here.
  await expect.poll(() => query(client, 'SET known 1')).toBe('OK');
  await using coordinator = await ScriptedCoordinator.connect(proxy.address);
  await using other = await ScriptedCoordinator.connect(proxy.address);
  const probeAndGetState = async (...args: readonly string[]): Promise<string> => {
    await coordinator.lease(LONG_LEASE_MS, '1', ...args);
    const lines = (await query(client, 'CLUSTER INFO')).split('\r\n');
    const [state, , ok, , fail] = lines.map((line) => line.slice(line.indexOf(':') + 1));
    const isSame = (await fetchInfo(client, 'cluster_state')) === state;
    return `${state} ${ok} ${fail}${isSame ? '' : ', and INFO differs'}`;
  };
  await expect.poll(() => probeAndGetState()).toBe('ok 16384 0');
  await expect.poll(() => probeAndGetState('DOWN', '4096'), LONG_POLL).toBe('fail 12288 4096');
  // Another coordinator can reach the owner of these slots.
  await other.lease(LONG_LEASE_MS, '1');
  expect(await probeAndGetState('DOWN', '4096')).toBe('ok 16384 0');
  const [redis] = servers;
  await redis?.kill();
  await expect.poll(() => probeAndGetState(), LONG_POLL).toBe('fail 0 16384');
  await redis?.restart();
  expect(await query(client, `UMCTL SERVE ${master()}`)).toBe('OK');
  await expect.poll(() => probeAndGetState(), LONG_POLL).toBe('ok 16384 0');
  await expect.poll(() => isFenced(client), LONG_POLL).toBe(true);
  expect(await query(client, 'CLUSTER INFO')).toContain('cluster_state:fail');
});

describe('without a lease', () => {
  test.each([
    ['a blocking pop', 'BLPOP a 1'],
    ['a script', 'EVAL redis.call("set",KEYS[1],"1") 1 a'],
    ['WATCH', 'WATCH a'],
    ['a command for all servers', 'FLUSHALL'],
    ['a message', 'PUBLISH a b'],
    ['a command without slots', 'DBSIZE'],
  ])('sends nothing to the master for %s', async (_, line) => {
    await using partner = await startBlackhole();
    const proxy = await startProxy({ standaloneAddress: '127.0.0.1:0' });
    await setMaster(proxy.address, master(), partner.address);
    await using coordinator = await ScriptedCoordinator.connect(proxy.address);
    await coordinator.lease(1, '1');
    await using direct = await RawClient.connect(master());
    for (const address of [proxy.address, proxy.standaloneAddress ?? '']) {
      await using client = await RawClient.connect(address);
      await expect.poll(() => isFenced(client)).toBe(true);
      await direct.command('RPUSH', 'a', 'b');
      const reply = await query(client, line);
      // WATCH succeeds without a lease. The client sees the failure at EXEC.
      if (line.startsWith('WATCH')) {
        const transaction = ['MULTI', 'SET b 1', 'EXEC'].map((text) =>
          encodeCommand(text.split(' ')),
        );
        await client.send(Buffer.concat(transaction));
        const [, , executed] = await client.replies(3);
        expect(executed?.type).not.toBe('array');
      } else expect(reply).toMatch(/^CLUSTERDOWN/);
      expect(await query(direct, 'LRANGE a 0 -1')).toMatch(/^\[b/);
      expect(await query(direct, 'EXISTS b')).toBe('0');
    }
  });
});

describe('when all coordinators are unreachable', () => {
  test('keeps serving while the partner proxy has no newer metadata', async () => {
    const proxy = await startProxy();
    const partner = await startProxy();
    await setMaster(proxy.address, master(), partner.address);
    await using client = await RawClient.connect(proxy.address);
    {
      await using coordinator = await ScriptedCoordinator.connect(proxy.address);
      await coordinator.renew(LONG_LEASE_MS, '1');
    }
    await setMaster(partner.address, master(), proxy.address);
    await expect.poll(() => fetchInfo(client, 'lease_from')).toBe('partner');
    expect(await isFenced(client)).toBe(false);
    await setMaster(partner.address, master(), proxy.address, '2');
    await expect.poll(() => isFenced(client), { timeout: 20_000 }).toBe(true);
  });

  test('keeps serving when the partner proxy is down, and after it returns without metadata', async () => {
    const proxy = await startProxy();
    const port = await freePort();
    await setMaster(proxy.address, master(), `127.0.0.1:${port}`);
    await using client = await RawClient.connect(proxy.address);
    await using coordinator = await ScriptedCoordinator.connect(proxy.address);
    await coordinator.renew(LONG_LEASE_MS, '1');
    await expect.poll(() => fetchInfo(client, 'lease_from')).toBe('partner');
    await startProxy({ address: `127.0.0.1:${port}` });
    const until = performance.now() + 2 * LONG_LEASE_MS;
    await expect.poll(() => performance.now() > until, { timeout: 20_000 }).toBe(true);
    expect(await isFenced(client)).toBe(false);
  });
});
