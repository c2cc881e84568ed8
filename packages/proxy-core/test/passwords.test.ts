// Password rotation: as in Redis, the old password stays valid while a new one is added.
import { RawClient, startRedis } from '@undermoon/testkit';
import { afterAll, expect, test } from 'vitest';
import { startFixture, ALL_SLOTS } from './fixture.ts';
import { startStandalonePair, replyToString } from './standalone-fixture.ts';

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
    const list = replyToString(await client.command('ACL', 'LIST'));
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

test('allows only password changes, and only for the default user', async () => {
  await using client = await RawClient.connect(fixture.proxy.address);
  const setUser = async (...args: string[]) =>
    replyToString(await client.command('ACL', 'SETUSER', ...args));
  expect(await setUser('other', 'on')).toMatch(/cannot create users/);
  expect(await setUser('default', '-get')).toMatch(/Only password rules are supported/);
  expect(await setUser('default', `#${'0'.repeat(64)}`)).toMatch(
    /Password hashes are not supported/,
  );
  const many = Array.from({ length: 17 }, (_, i) => `>${i}`);
  expect(await setUser('default', ...many)).toMatch(/At most 16 passwords are allowed/);
  expect(await setUser('default', 'on', '~*', '+@all')).toBe('OK');
  expect(await logins(fixture.proxy.address, 'any')).toEqual(['ERR 0']);
});

test('keeps proxies connected while they are at different stages of a rotation', async () => {
  const pair = await startStandalonePair({ password: 'first' });
  const query = async (index: number, password: string, ...args: string[]): Promise<string> => {
    await using client = await pair.connect(index);
    await client.command('AUTH', password);
    return replyToString(await client.command(...args));
  };
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'].flatMap((key) => [key, 'v']);
  for (const index of [0, 1]) {
    expect(await query(index, 'first', 'ACL', 'SETUSER', 'default', '>second')).toBe('OK');
  }
  expect(await query(1, 'first', 'ACL', 'SETUSER', 'default', '<first')).toBe('OK');
  // This proxy still has both passwords and tries the older one first on new connections.
  expect(await query(0, 'first', 'MSET', ...keys)).toBe('OK');
  expect(await query(1, 'second', 'MSET', ...keys)).toBe('OK');
  expect(await query(1, 'first', 'DBSIZE')).toMatch(/^NOAUTH/);
  await pair.stop();
});
