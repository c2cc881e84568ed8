// Plugins on several proxies that have no standalone port.
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import type { Call, ProxyPlugin, ProxyServerOptions } from '../../src/index.ts';
import { high, low, startMovingSlots } from '../moving-slots.ts';
import { createProxyServer } from '../program-proxy.ts';
import { useServers } from '../use-servers.ts';
import { CONTROL_PASSWORD, createGate, open, run, toLine } from './plugin-fixture.ts';

const servers = useServers(2);
const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);
const [lowKey = '', highKey = ''] = [low[0], high[0]];

/** Starts two proxies. Unless `isAssigned` is false, the first owns `low` and the second `high`. */
async function start(options: ProxyServerOptions, isAssigned = true) {
  const common = { standaloneAddress: undefined, controlPassword: CONTROL_PASSWORD };
  const moving = await startMovingSlots(servers, { ...common, ...options });
  onTestFinished(() => moving.stop());
  const assign = async (lowOwner = 0, highOwner = 1): Promise<void> => {
    for (const proxy of [1, 0]) await moving.sendMetadata(proxy, lowOwner, highOwner);
  };
  if (isAssigned) await assign();
  const [first, second] = [moving.proxies[0]!, moving.proxies[1]!];
  return { first, second, assign, client: await open(first.address) };
}

async function getStored(server: number, key: string): Promise<string | undefined> {
  return (await run(await open(servers[server]!.address), `get ${key}`))[0];
}

test('call reaches the keys of all proxies, also after they have moved', async () => {
  const plugin: ProxyPlugin = {
    name: 'a',
    commands: { 'a.call': { arity: -2, run: ({ args }, { call }) => call(...args) } },
  };
  const { client, assign } = await start({ plugins: [plugin] });
  const lines = [`mset ${lowKey} 1 ${highKey} 2`, `mget ${lowKey} ${highKey}`, 'dbsize'];
  lines.push(`rename ${lowKey} ${highKey}`, `get ${highKey}`, 'dbsize');
  const replies = await run(client, ...lines.map((line) => `a.call ${line}`));
  expect(replies).toEqual(['OK', '[1 2]', '2', 'OK', '1', '1']);
  await assign(1, 1);
  await run(client, `a.call set ${lowKey} moved`);
  expect(await getStored(1, lowKey)).toBe('moved');
});

test('hooks run only on the proxy that a redirected client ends up at', async () => {
  const seen: string[] = [];
  const plugins: ProxyPlugin[] = [{ name: 'a', onCommand: (each) => void seen.push(toLine(each)) }];
  const { client, second } = await start({ plugins });
  const lines = [`incr ${highKey}`, `eval return(1) 1 ${highKey}`, `spublish ${highKey} m`];
  expect(await run(client, ...lines)).toEqual(lines.map(() => like(/^MOVED/)));
  expect(await run(await open(second.address), ...lines)).toEqual(['1', '1', '0']);
  expect(seen).toEqual(lines);
});

test('a command whose hooks have run is forwarded instead of redirected', async () => {
  const [entered, moved] = [createGate(), createGate()];
  const plugins: ProxyPlugin[] = [
    { name: 'a', match: ['incr'], onCommand: () => ({ rewrite: ['incr', highKey] }) },
    { name: 'b', match: ['set'], onCommand: () => (entered.resolve(), moved.promise) },
  ];
  const { client, assign } = await start({ plugins });
  const lines = [`incr ${lowKey}`, `get ${lowKey}`, `incr ${lowKey}`];
  expect(await run(client, ...lines)).toEqual(['1', 'null', '2']);
  const replies = run(client, `set ${lowKey} v`);
  await entered.promise;
  await assign(1, 1);
  moved.resolve();
  expect(await replies).toEqual(['OK']);
  expect(await getStored(1, lowKey)).toBe('v');
});

test('close reaches a proxy that stops at the same time and finishes first', async () => {
  const slow = createGate();
  const closed = createGate();
  let count = 0;
  const close = async ({ call }: { call: Call }): Promise<void> => {
    const isSlow = count++ === 0;
    if (isSlow) await slow.promise;
    await Promise.all([call('INCR', lowKey), call('INCR', highKey)]);
    closed.resolve();
  };
  const { first, second } = await start({ plugins: [{ name: 'a', close, timeoutMs: 60_000 }] });
  const ends = Promise.all([first, second].map((each) => each.close({ drainTimeoutMs: 60_000 })));
  await closed.promise;
  // Longer than a proxy waits for others of which it has not heard.
  setTimeout(slow.resolve, 500);
  await ends;
  expect([await getStored(0, lowKey), await getStored(1, highKey)]).toEqual(['2', '2']);
});

test('close reaches the other proxy from every thread', async () => {
  const plugins = [new URL('./thread-plugin.mjs', import.meta.url)];
  const { first, second, assign, client } = await start({ plugins, threads: 2 }, false);
  await assign(1, 1);
  // Threads install a table after it has been acknowledged. Commands wait for that.
  expect(await run(client, 'get a')).toEqual([like(/^MOVED/)]);
  expect(await run(await open(second.address), 'get a')).toEqual(['null']);
  await Promise.all([first, second].map((each) => each.close({ drainTimeoutMs: 60_000 })));
  expect(await run(await open(servers[1]!.address), 'sort threads')).toEqual(['[0 0 1 1]']);
});

test('setup can await a call, and hooks wait for it', async () => {
  await run(await open(servers[1]!.address), `set ${highKey} loaded`);
  const [called, finish] = [createGate(), createGate()];
  let value = 'missing';
  const plugin: ProxyPlugin = {
    name: 'a',
    match: ['get'],
    timeoutMs: 60_000,
    async setup({ call }) {
      const reply = await call('GET', highKey);
      called.resolve();
      await finish.promise;
      value = Buffer.isBuffer(reply) ? reply.toString() : 'wrong';
    },
    onCommand: () => ({ reply: value }),
  };
  const { client, assign } = await start({ plugins: [plugin], metadataWaitMs: 0 }, false);
  expect(await run(client, `get ${lowKey}`)).toEqual([like(/^LOADING/)]);
  await assign();
  await called.promise;
  const replies = run(client, 'ping', `get ${lowKey}`);
  await expect.poll(() => client.receivedBytes.includes('PONG')).toBe(true);
  finish.resolve();
  expect(await replies).toEqual(['PONG', 'loaded']);
});

test('a setup that fails after a call stops the proxy', async () => {
  const proxy = createProxyServer({
    address: '127.0.0.1:0',
    upstream: `redis://${servers[0]!.address}`,
    plugins: [{ name: 'a', setup: ({ call }) => call('INCRBY', 'a', 'x') }],
  });
  onTestFinished(() => proxy.destroy());
  const [errors] = await Promise.all([once(proxy, 'error'), proxy.listen()]);
  expect(errors).toMatchObject([{ message: like(/"a" failed in setup: ERR value is not/) }]);
});

test('a proxy closes although its setup still waits for a cluster', async () => {
  const plugins: ProxyPlugin[] = [{ name: 'a', setup: ({ call }) => call('GET', 'a') }];
  const { first } = await start({ plugins }, false);
  await expect(first.close()).resolves.toBeUndefined();
});
