import { stringKeySlot } from '@undermoon/slots';
import type { RawClient } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import {
  type StandalonePair,
  startStandalonePair,
  replyToString,
  replyToStrings,
} from './standalone-fixture.ts';

let pair: StandalonePair;
let client: RawClient;

// Two keys in different slots of one server, and one key on the other server.
const names = Array.from({ length: 50 }, (_, i) => `key:${i}`);
const [a = '', b = ''] = names.filter((name) => stringKeySlot(name) <= 8191);
const other = names.find((name) => stringKeySlot(name) > 8191) ?? '';

beforeAll(async () => {
  pair = await startStandalonePair();
});

beforeEach(async () => {
  client = await pair.connect();
  await client.command('FLUSHALL');
});

afterEach(() => client.close());
afterAll(() => pair.stop());

async function query(...commands: string[]): Promise<string[]> {
  const replies = await Promise.all(commands.map((line) => client.command(...line.split(' '))));
  return replies.map((reply) =>
    reply.type === 'array' ? replyToStrings(reply).join(' ') : replyToString(reply),
  );
}

test('runs scripts on keys of one slot or several', async () => {
  const line = (x: string, y: string): string => `EVAL return{KEYS[1]} 2 ${x} ${y}`;
  for (const key of [b, other]) expect(await query(line(a, key))).toEqual([a]);
  expect(await query(line(`{${other}}x`, `{${other}}y`))).toEqual([`{${other}}x`]);
});

test.each([a, other])(
  'runs a single-slot transaction with WATCH on either server: %s',
  async (key) => {
    const lines = [
      `WATCH {${key}}1 {${key}}2`,
      'MULTI',
      `SET {${key}}1 v`,
      `MGET {${key}}1 {${key}}2`,
      'EXEC',
    ];
    const replies = await query(...lines);
    expect(replies.slice(0, 4)).toEqual(['OK', 'OK', 'QUEUED', 'QUEUED']);
    expect(replies[4]).toMatch(/^OK/);
  },
);
