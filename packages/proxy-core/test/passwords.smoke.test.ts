// Password rotation: as in Redis, the old password stays valid while a new one is added.
import { RawClient, startRedis, toRedis7Wording } from '@undermoon/testkit';
import { afterAll, expect, test } from 'vitest';
import { startFixture, ALL_SLOTS } from './fixture.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';

const fixture = await startFixture([ALL_SLOTS]);
const redis = await startRedis();
afterAll(() => Promise.all([fixture.stop(), redis.stop()]));

/** Returns the AUTH reply that a new client gets for each password. */
async function logins(address: string, ...passwords: readonly string[]): Promise<string[]> {
  const replies: string[] = [];
  for (const password of passwords) {
    await using client = await RawClient.connect(address);
    const login = replyToString(await client.command('AUTH', password));
    replies.push(
      `${login.split(' ')[0]} ${replyToString(await client.command('DBSIZE')).split(' ')[0]}`,
    );
  }
  return replies;
}

async function runScenario(address: string): Promise<unknown[]> {
  await using client = await RawClient.connect(address);
  const lines: unknown[] = [];
  for (const rules of [
    ['>first', '>second'],
    ['<first'],
    ['<first'],
    ['>third', 'nonsense'],
    [`!${'0'.repeat(64)}`],
    ['resetpass', '>fourth'],
    ['resetpass'],
    ['nopass'],
  ]) {
    const reply = replyToString(await client.command('ACL', 'SETUSER', 'default', ...rules));
    const list = replyToStrings(await client.command('ACL', 'LIST')).map(toRedis7Wording);
    lines.push(rules, reply.split(':')[0], list, await logins(address, 'first', 'second', 'third'));
  }
  return lines;
}

test("changes the default user's passwords with ACL SETUSER like Redis", async () => {
  const passwordsOf = (lines: unknown[]): unknown[] =>
    lines.map((line) => (typeof line === 'string' ? line.replace(/ ~\*.*/, '') : line));
  const mine = await runScenario(fixture.proxy.address);
  // Ignore the part of an error that describes the password.
  const own = (text: unknown): unknown =>
    typeof text === 'string' ? text.replace(/(?<=modifier ').*/, '') : text;
  expect(passwordsOf(mine).map(own)).toEqual(
    passwordsOf(await runScenario(redis.address)).map(own),
  );
});
