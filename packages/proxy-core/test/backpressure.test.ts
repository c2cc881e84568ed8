import { connect } from 'node:net';
import { encodeCommand } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { stringKeySlot } from '@undermoon/slots';
import { jumpingClock } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { type Fixture, startFixture } from './fixture.ts';

const HALVES = ['0-8191', '8192-16383'] as const;
const onFirst = keyWhere((slot) => slot <= 8191);
const onSecond = keyWhere((slot) => slot > 8191);

function keyWhere(isMatch: (slot: number) => boolean): string {
  for (let i = 0; ; i++) if (isMatch(stringKeySlot(`key:${i}`))) return `key:${i}`;
}

function repeated(count: number, ...commands: readonly string[][]): Buffer {
  const once = Buffer.concat(commands.map((command) => encodeCommand(command)));
  return Buffer.concat(Array.from({ length: count }, () => once));
}

/** Returns the number of pending replies per server, in fixture order. */
async function fetchPendingCounts(fixture: Fixture): Promise<number[]> {
  const client = await fixture.connect();
  const info = await client.command('INFO');
  await client.close();
  const text = 'value' in info ? String(info.value) : '';
  return fixture.redis.map(({ address }) => {
    const [, pending] = new RegExp(`address=${address},.*pending=(\\d+)`).exec(text) ?? [];
    return Number(pending);
  });
}

test('keeps a client paused until both of its saturated servers have drained', async () => {
  const fixture = await startFixture(HALVES, {
    internalLimits: { backendPendingMax: 10 },
  });
  const client = await fixture.connect();
  await client.command('SET', onFirst, '1');
  await client.command('SET', onSecond, '1');
  await fixture.redis[1]?.kill('SIGSTOP');
  const replies = client.replies(20_000);
  const sent = client.send(repeated(10_000, ['INCR', onFirst], ['INCR', onSecond]));
  await expect.poll(async () => (await fetchPendingCounts(fixture))[1]).toBeGreaterThan(10);
  await expect.poll(async () => (await fetchPendingCounts(fixture))[0]).toBe(0);
  // One 64 KiB read contains about 900 commands for each server.
  expect((await fetchPendingCounts(fixture))[1]).toBeLessThan(2500);
  await fixture.redis[1]?.kill('SIGCONT');
  const last = (await replies).slice(-2);
  expect(last).toMatchObject([{ value: 10_001 }, { value: 10_001 }]);
  await sent;
  await client.close();
  await fixture.stop();
});

test('resumes every client of a saturated server', async () => {
  const fixture = await startFixture(['0-16383'], {
    internalLimits: { backendPendingMax: 50 },
  });
  const clients = await Promise.all(Array.from({ length: 100 }, () => fixture.connect()));
  await fixture.redis[0]?.kill('SIGSTOP');
  const loads = clients.map(async (client, i) => {
    const replies = client.replies(1000);
    await client.send(repeated(1000, ['INCR', `n${i}`]));
    return (await replies).at(-1);
  });
  await expect.poll(async () => (await fetchPendingCounts(fixture))[0]).toBeGreaterThan(50);
  await fixture.redis[0]?.kill('SIGCONT');
  for (const last of await Promise.all(loads)) expect(last).toMatchObject({ value: 1000 });
  await Promise.all(clients.map((client) => client.close()));
  await fixture.stop();
});

test("counts replies queued behind another server's reply against the output limit", async () => {
  const fixture = await startFixture(HALVES, {
    backendTimeoutMs: 60_000,
    internalLimits: { outputPauseBytes: 65_536 },
    outputBytesMax: 1024 * 1024,
    outputSharedBytesMax: 0,
  });
  const client = await fixture.connect();
  await client.command('SET', onFirst, '1');
  await client.command('SET', onSecond, 'v'.repeat(100_000));
  await fixture.redis[0]?.kill('SIGSTOP');
  await client.send(repeated(1, ['GET', onFirst]));
  await client.send(repeated(50, ['GET', onSecond]));
  await client.closed;
  expect(fixture.proxy.clientCount).toBe(0);
  await fixture.redis[0]?.kill('SIGCONT');
  await fixture.stop();
});

test('pauses a client with many small buffered replies and later delivers all of them', async () => {
  const fixture = await startFixture(HALVES, { internalLimits: { outputPauseBytes: 65_536 } });
  const client = await fixture.connect();
  await client.command('SET', onFirst, '1');
  await fixture.redis[0]?.kill('SIGSTOP');
  await client.send(encodeCommand(['GET', onFirst]));
  const replies = client.replies(30_001);
  const sent = client.send(repeated(30_000, ['PING']));
  const count = async (): Promise<number> => {
    const other = await fixture.connect();
    const info = await other.command('INFO');
    await other.close();
    return Number(
      /total_commands_processed:(\d+)/.exec('value' in info ? String(info.value) : '')?.[1],
    );
  };
  let before = -1;
  for (let now = await count(); now > before + 1; now = await count()) before = now;
  expect(before).toBeLessThan(15_000);
  await fixture.redis[0]?.kill('SIGCONT');
  const all = await replies;
  expect(all[0]).toMatchObject({ value: Buffer.from('1') });
  expect(all.slice(1).every((reply) => 'value' in reply && reply.value === 'PONG')).toBe(true);
  await sent;
  await client.close();
  await fixture.stop();
});

test.each(['raw-handle', 'shared-buffer', 'data-events'] as const)(
  'gives all replies or an error to a client that reads only after writing everything: %s',
  async (sockets) => {
    const fixture = await startFixture(['0-16383'], {
      sockets,
      internalLimits: {
        outputPauseBytes: 65_536,
        // Also saturate the backend. It drains before the client starts reading.
        backendPendingMax: 50,
      },
      outputBytesMax: 16 * 1024 * 1024,
      outputSharedBytesMax: 0,
    });
    const [host = '', port = ''] = fixture.proxy.address.split(':');
    const client = await fixture.connect();
    await client.command('SET', 'large', 'v'.repeat(992));
    const gets = repeated(1000, ['GET', 'large']);
    const patient = connect(Number(port), host).pause();
    for (let i = 0; i < 12; i++) await new Promise((resolve) => patient.write(gets, resolve));
    let bytes = 0;
    patient.on('data', (data: Buffer) => (bytes += data.length));
    patient.resume();
    await expect.poll(() => bytes).toBe(12_000 * 1000);
    patient.destroy();
    const greedy = connect(Number(port), host).pause();
    greedy.on('error', () => undefined);
    for (let i = 0; i < 100; i++) greedy.write(gets);
    await expect.poll(() => fixture.proxy.clientCount).toBe(1);
    greedy.destroy();
    await client.close();
    await fixture.stop();
  },
);

test('does not count a process stall against the backend timeout', async () => {
  const clock = jumpingClock();
  const fixture = await startFixture(['0-16383'], {
    clock,
    backendTimeoutMs: 2000,
    failureTimeoutMs: 2000,
  });
  const client = await fixture.connect();
  await client.command('SET', 'a', '1');
  await fixture.redis[0]?.kill('SIGSTOP');
  await client.send(encodeCommand(['GET', 'a']));
  await expect.poll(async () => (await fetchPendingCounts(fixture))[0]).toBe(1);
  clock.jumpMs = 60_000;
  // Once the proxy reports the new time, its timers have run.
  await expect.poll(async () => (await fetchPendingCounts(fixture))[0]).toBe(1);
  const other = await fixture.connect();
  const start = systemClock.monotonicMs();
  while (systemClock.monotonicMs() - start < 300) await other.command('PING');
  await fixture.redis[0]?.kill('SIGCONT');
  expect(await client.reply()).toMatchObject({ value: Buffer.from('1') });
  await Promise.all([client.close(), other.close()]);
  await fixture.stop();
});
