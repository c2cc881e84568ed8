// The ACL command. The rules themselves are tested in @undermoon/acl, and their enforcement in security/.
import { getReplyText, type RespValue } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { afterAll, expect, test } from 'vitest';
import { ALL_SLOTS, startFixture } from './fixture.ts';

const fixture = await startFixture([ALL_SLOTS], { threads: 2 });
afterAll(() => fixture.stop());

async function query(client: RawClient, line: string): Promise<string> {
  return flatten(await client.command(...line.split(' ')));
}

function flatten(reply: RespValue): string {
  if ('items' in reply) return reply.items.map(flatten).join(' ');
  return reply.type === 'error' ? reply.value : (getReplyText(reply) ?? '');
}

/** Removes the `databases` fields that Valkey adds to a user and its selectors. */
function withoutDatabases(reply: RespValue): RespValue {
  const isName = (item?: RespValue) => item?.type === 'bulk' && getReplyText(item) === 'databases';
  if (reply.type === 'map') {
    const entries = reply.entries.filter(([name]) => !isName(name));
    return { ...reply, entries: entries.map(([name, value]) => [name, withoutDatabases(value)]) };
  }
  if (reply.type !== 'array') return reply;
  const items = reply.items.filter((item, i) => !isName(item) && !isName(reply.items[i - 1]));
  return { ...reply, items: items.map(withoutDatabases) };
}

test.each(['2', '3'])('manages users like Redis in RESP%s', async (protocol) => {
  await using reference = await startRedis();
  // Redis 7.0 and 7.2 print these rules alike.
  const lines = [
    'SETUSER zoë reset on >a >b %R~é* ~x &news +get (+set %W~w* &*)',
    'SETUSER other reset nopass',
    'SETUSER other on +nosuch',
    'SETUSER new (+get',
    'GETUSER zoë',
    'GETUSER other',
    'GETUSER new',
    'USERS',
    'DRYRUN zoë SET w1 v',
    'DRYRUN zoë CLIENT NOSUCH',
    'DELUSER other default',
    'DELUSER zoë other zoë nobody',
    'USERS',
  ];
  const [mine, expected] = await Promise.all(
    [fixture.proxy.address, reference.address].map(async (address) => {
      await using client = await RawClient.connect(address);
      await client.command('HELLO', protocol);
      const replies: RespValue[] = [];
      for (const line of lines) replies.push(await client.command('ACL', ...line.split(' ')));
      return replies;
    }),
  );
  expect(mine).toEqual(expected?.map(withoutDatabases));
});

test('explains and logs denials', async () => {
  await using admin = await RawClient.connect(fixture.proxy.address);
  await using client = await RawClient.connect(fixture.proxy.address);
  await query(admin, 'ACL SETUSER app on >secret ~app:* ~undermoon:* +@all -del');
  expect(await query(admin, 'ACL LIST')).toMatch(/user app on #[\da-f]{64} ~app:\* /);
  await query(client, 'AUTH app secret');
  expect(await query(client, 'ACL WHOAMI')).toBe('app');
  for (const [line, reason] of Object.entries({
    'DEL app:1': "run the 'del' command",
    'GET web:1': "access the 'web:1' key",
    'PUBLISH news x': "access the 'news' channel",
    'SORT app:1 BY *': 'the patterns of SORT',
    MONITOR: 'every key',
    'GET undermoon:1': 'are reserved',
  })) {
    expect(await query(admin, `ACL DRYRUN app ${line}`)).toContain(reason);
    expect((await client.command(...line.split(' '))).type).toBe('error');
  }
  const log = await query(admin, 'ACL LOG');
  for (const entry of ['command del', 'key web:1', 'channel news', 'key monitor']) {
    const [reason, object] = entry.split(' ');
    expect(log).toContain(`reason ${reason} context toplevel object ${object} username app `);
  }
  expect(getReplyText(await admin.command('INFO', 'stats'))).toContain(
    'acl_access_denied_cmd:1\r\nacl_access_denied_key:2\r\nacl_access_denied_channel:1\r\n',
  );
  await query(admin, 'ACL DELUSER app');
});

test('replies to a client that deletes its own user, and then closes it', async () => {
  // Consecutive clients are on different threads.
  for (let i = 0; i < 2; i++) {
    await using client = await RawClient.connect(fixture.proxy.address);
    await query(client, 'ACL SETUSER doomed on nopass +acl');
    await query(client, 'AUTH doomed x');
    expect(await query(client, 'ACL DELUSER doomed')).toBe('1');
    await expect(client.reply()).rejects.toThrow(/closed/);
  }
});

test('changes users inside a transaction', async () => {
  await using client = await RawClient.connect(fixture.proxy.address);
  for (const line of ['MULTI', 'ACL SETUSER queued', 'ACL DELUSER queued'])
    await query(client, line);
  expect(await client.command('EXEC')).toMatchObject({ items: [{ value: 'OK' }, { value: 1 }] });
});

test('does not claim to save users that no broker stores', async () => {
  await using client = await RawClient.connect(fixture.proxy.address);
  expect(await query(client, 'ACL SAVE')).toMatch(/^ERR .* until it restarts/);
  expect(await query(client, 'ACL LOAD')).toMatch(/^ERR .* not configured to use an ACL file/);
});
