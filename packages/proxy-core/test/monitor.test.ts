import { getReplyText } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { ALL_SLOTS, startFixture } from './fixture.ts';

/** Returns the commands that a monitor received, without timestamps and addresses. */
function listCommands(client: RawClient): string[] {
  const lines = client.receivedBytes.toString('latin1').split('\r\n');
  return lines.flatMap((line) => /^\+\d+\.\d{6} \[0 [^\]]+\] (.*)$/.exec(line)?.[1] ?? []);
}

test.each([1, 2])('shows the commands of all clients on %i event loops', async (threads) => {
  const fixture = await startFixture([ALL_SLOTS], { threads, password: 'secret' });
  const clients = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  for (const client of clients) await client.command('AUTH', 'secret');
  const [monitor, ...others] = clients;
  expect(await monitor!.command('MONITOR')).toMatchObject({ value: 'OK' });
  // After this round trip, every event loop knows about the monitor.
  await Promise.all(others.map((client) => client.command('ECHO', 'at once')));
  const list = await others[0]!.command('CLIENT', 'LIST');
  const flags = 'value' in list ? String(list.value).match(/(?<=flags=)\w+/g) : null;
  expect(flags?.toSorted()).toEqual(['N', 'N', 'N', 'O']);
  const expected = others.map(() => '"ECHO" "at once"');
  for (const [i, client] of others.entries()) {
    await Promise.all([
      client.command('SET', `k${i}`, 'v'),
      client.command('INCR', `n${i}`),
      client.command('CONFIG', 'GET', 'port'),
      client.command('nosuch'),
      client.command('AUTH', 'secret'),
      client.send(`GET k${i}\r\n`),
    ]);
    expected.push(`"SET" "k${i}" "v"`, `"INCR" "n${i}"`, '"AUTH" "(redacted)"', `"GET" "k${i}"`);
  }
  const got = (): string[] => listCommands(monitor!).filter((line) => !line.includes('CLIENT'));
  await expect.poll(() => got().length).toBe(expected.length);
  expect(got().toSorted()).toEqual(expected.toSorted());
  // The monitor sees its own commands too, and their replies stay intact between the lines.
  await monitor!.command('ECHO', 'mine');
  await expect.poll(() => listCommands(monitor!).at(-1)).toBe('"ECHO" "mine"');
  await monitor!.command('RESET');
  // CLIENT LIST visits every event loop, so all pending monitor lines have been delivered when it returns.
  await others[0]!.command('CLIENT', 'LIST');
  await monitor!.command('PING');
  const before = got().length;
  for (const client of others) await client.command('GET', 'after');
  await others[0]!.command('CLIENT', 'LIST');
  await monitor!.command('PING');
  expect(got().length).toBe(before);
  await Promise.all(clients.map((client) => client.close()));
  await fixture.stop();
});

test('shows the database numbers of clients', async () => {
  const fixture = await startFixture([ALL_SLOTS], { standaloneAddress: '127.0.0.1:0' });
  await using monitor = await fixture.connect();
  await using client = await RawClient.connect(fixture.proxy.standaloneAddress ?? '');
  await using server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await monitor.command('MONITOR');
  for (const [one, key] of [
    [server, 'record'],
    [client, 'own'],
  ] as const) {
    await one.command('SELECT', '15');
    await one.command('EVAL', "return redis.call('get', KEYS[1])", '1', key);
  }
  await expect
    .poll(() => monitor.receivedBytes.toString().match(/\[\d+ lua\].*"/g))
    .toEqual(['[15 lua] "get" "own"']);
  await fixture.stop();
});

test("hides the commands of the proxy's own scripts, and those with internal keys", async () => {
  const fixture = await startFixture([ALL_SLOTS]);
  await using monitor = await fixture.connect();
  await using client = await fixture.connect();
  await using server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await monitor.command('MONITOR');
  await client.command('XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', 'stream', '0');
  for (const key of ['undermoon:moving:a', 'a'])
    await server.command('EVAL', "return redis.call('get', KEYS[1])", '1', key);
  await expect
    .poll(() => monitor.receivedBytes.toString().match(/\[\d+ lua\].*"/g))
    .toEqual(['[0 lua] "get" "a"']);
  await fixture.stop();
});

test('shows commands called by scripts, also after a server restart', async () => {
  const fixture = await startFixture([ALL_SLOTS]);
  await using monitor = await fixture.connect();
  await using client = await fixture.connect();
  await monitor.command('MONITOR');
  const script = "return redis.call('set', KEYS[1], ARGV[1])";
  const called = (): string[] => {
    const text = monitor.receivedBytes.toString('latin1');
    return [...text.matchAll(/^\+\d+\.\d{6} \[0 lua\] (.*)\r$/gm)].map(([, args = '']) => args);
  };
  await client.command('SET', 'a', '[0 lua] ');
  await client.command('EVAL', script, '1', 'a', 'first');
  await expect.poll(called).toEqual(['"set" "a" "first"']);
  expect(listCommands(monitor)[1]).toMatch(/^"EVAL"/);
  await fixture.redis[0]?.restart();
  await expect
    .poll(async () => {
      await client.command('EVAL', script, '1', 'a', 'second');
      return called();
    })
    .toContain('"set" "a" "second"');
  await monitor.command('RESET');
  await using server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  const list = async (): Promise<string> =>
    getReplyText(await server.command('CLIENT', 'LIST')) ?? '';
  await expect.poll(list).not.toContain('cmd=monitor');
  await fixture.stop();
});

test("shows the commands of clients even if the server denies the proxy's MONITOR", async () => {
  const fixture = await startFixture([ALL_SLOTS]);
  await using server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await server.command('ACL', 'SETUSER', 'default', '-monitor');
  await using monitor = await fixture.connect();
  await using client = await fixture.connect();
  expect(await monitor.command('MONITOR')).toMatchObject({ value: 'OK' });
  await client.command('GET', 'a');
  await expect.poll(() => listCommands(monitor)).toEqual(['"GET" "a"']);
  await fixture.stop();
});

test('closes a monitor that does not read and frees its output', async () => {
  const fixture = await startFixture([ALL_SLOTS], { outputBytesMax: 500_000 });
  const [monitor, client] = [await fixture.connect(), await fixture.connect()];
  await monitor.command('MONITOR');
  monitor.pause();
  const value = 'v'.repeat(50_000);
  for (let i = 0; i < 400 && fixture.proxy.clientCount > 1; i++) {
    await client.command('SET', 'a', value);
  }
  expect(fixture.proxy.clientCount).toBe(1);
  expect(await client.command('GET', 'a')).toMatchObject({ type: 'bulk' });
  await Promise.all([monitor.close(), client.close()]);
  await fixture.stop();
});

test('rejects MONITOR in a transaction and works with ioredis', async () => {
  const fixture = await startFixture([ALL_SLOTS]);
  await using client = await fixture.connect();
  await client.command('MULTI');
  expect(await client.command('MONITOR')).toMatchObject({ value: 'QUEUED' });
  expect(await client.command('EXEC')).toMatchObject({
    items: [{ value: "ERR MONITOR isn't allowed for DENY BLOCKING client" }],
  });
  const port = Number(fixture.proxy.address.split(':')[1]);
  const io = new Redis({ port });
  const monitor = await io.monitor();
  const formatReply = new Promise((resolve) => {
    monitor.on('monitor', (_time: string, args: string[]) => {
      if (args[0] === 'SET') resolve(args);
    });
  });
  await client.command('SET', 'a', 'b"c');
  expect(await formatReply).toEqual(['SET', 'a', 'b"c']);
  monitor.disconnect();
  await io.quit();
  await fixture.stop();
});
