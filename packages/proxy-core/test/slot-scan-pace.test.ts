// The scan behind CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT must not starve other clients. Measured in commands,
// not time.
import { encodeCommand } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ALL_SLOTS, type Fixture, startFixture } from './fixture.ts';
import { replyToString } from './standalone-fixture.ts';

const KEYS = 30_000;
/** Number of keys that the server examines per SCAN page. */
const PAGE_KEYS = 500;
const PAGES = KEYS / PAGE_KEYS;

let fixture: Fixture;

beforeAll(async () => {
  fixture = await startFixture([ALL_SLOTS]);
  await using direct = await RawClient.connect(fixture.redis[0]?.address ?? '');
  const sets = Array.from({ length: KEYS }, (_, i) => encodeCommand(['SET', `key:${i}`, 'x']));
  const replies = direct.replies(KEYS);
  await direct.send(Buffer.concat(sets));
  await replies;
});

afterAll(() => fixture.stop());

/** Returns the commands that the server executes while `work` runs, in order. */
async function recordCommands(work: () => Promise<unknown>): Promise<string[]> {
  await using monitor = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await monitor.command('MONITOR');
  await work();
  await using last = await RawClient.connect(fixture.redis[0]?.address ?? '');
  await last.command('ECHO', 'the end');
  const names: string[] = [];
  for (;;) {
    const [, name = ''] = /\] "(\w+)"/.exec(replyToString(await monitor.reply())) ?? [];
    if (name === 'ECHO') return names;
    names.push(name.toUpperCase());
  }
}

/** Sends a command repeatedly until the given promise settles. */
async function repeatUntil(reply: Promise<unknown>, client: RawClient, args: string[]) {
  const scan = { isOver: false };
  const noteEnd = reply.finally(() => (scan.isOver = true));
  let count = 0;
  for (; !scan.isOver; count++) await client.command(...args);
  await noteEnd;
  return count;
}

test.each([
  ['COUNTKEYSINSLOT', '1'],
  ['GETKEYSINSLOT', '1', '100000'],
])('serves other clients between the SCAN pages of CLUSTER %s', async (...args) => {
  await using scanner = await fixture.connect();
  await using writer = await fixture.connect();
  await using reader = await fixture.connect();
  await reader.command('READONLY');
  let counts: number[] = [];
  const names = await recordCommands(async () => {
    const reply = scanner.command('CLUSTER', ...args);
    counts = await Promise.all([
      repeatUntil(reply, writer, ['SET', 'neighbour', 'x']),
      repeatUntil(reply, reader, ['GET', 'neighbour']),
    ]);
    expect((await reply).type).not.toBe('error');
  });
  const pages = names.filter((name) => name === 'SCAN').length;
  expect(pages).toBeGreaterThanOrEqual(PAGES);
  // Without pauses between pages, or with a single page, other clients would wait for the entire scan.
  const between = names.join(' ').split('SCAN').slice(1, -1);
  for (const [i, name] of ['SET', 'GET'].entries()) {
    expect(counts[i]).toBeGreaterThan(pages / 2);
    const without = between.filter((others) => !others.includes(name));
    expect(without.length).toBeLessThan(pages / 2);
  }
});
