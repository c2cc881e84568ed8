// Server-level commands that the proxy handles itself, compared with a Redis server.
import { createHash } from 'node:crypto';
import { getEngineKind, RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startFixture } from './fixture.ts';
import { startReferencePair, recordTranscript, type ReferencePair } from './reference.ts';

const PASSWORD = 'secret of the clients';

async function fetchReply(client: RawClient, line: string): Promise<string> {
  const [reply = ''] = await recordTranscript(client, [line]);
  return reply.slice(line.length + 4);
}

describe('Redis compatibility', () => {
  let twins: ReferencePair;
  beforeAll(async () => {
    twins = await startReferencePair();
  });
  afterAll(() => twins.stop());

  const lines = [
    'ACL WHOAMI',
    'ACL USERS',
    // Newer servers add payload and database rules, which the users of a proxy do not have.
    ...(getEngineKind() === 'redis7' ? ['ACL LIST', 'ACL GETUSER default'] : []),
    'ACL GETUSER nobody',
    // Redis 8 has more categories, in an order of its own.
    ...(getEngineKind() === 'redis8' ? [] : ['ACL CAT']),
    'ACL CAT nosuch',
    'ACL CAT a b',
    'ACL GENPASS 0',
    'ACL GENPASS 4097',
    'ACL GENPASS x',
    'ACL GENPASS 1 2',
    'ACL LOG',
    'ACL LOG RESET',
    'ACL LOG -1',
    'ACL DRYRUN nobody GET a',
    'ACL DRYRUN default GET a',
    'ACL DRYRUN default nosuch',
    'ACL DRYRUN default GET a b',
    'ACL DRYRUN default XGROUP',
    'ACL DRYRUN default CLIENT SETNAME',
    'ACL',
    'ACL NOSUCH',
    'MEMORY NOSUCH',
    'MODULE LIST',
    'TIME x',
    'ROLE x',
    'LASTSAVE x',
  ];

  test.each([2, 3])('replies like Redis in RESP%i', async (protocol) => {
    const [proxied, direct] = await twins.connect();
    await proxied.command('HELLO', String(protocol));
    await direct.command('HELLO', String(protocol));
    expect(await recordTranscript(proxied, lines)).toEqual(await recordTranscript(direct, lines));
    const listCategories = async (client: RawClient) =>
      (await fetchReply(client, 'ACL CAT')).split('\r\n').toSorted();
    expect(await listCategories(proxied)).toEqual(await listCategories(direct));
    const describeShape = async (client: RawClient, line: string) => {
      return (await fetchReply(client, line)).replaceAll(/[0-9a-f]+/g, '#');
    };
    for (const line of ['TIME', 'ROLE', 'ACL GENPASS', 'ACL GENPASS 5', 'LASTSAVE']) {
      expect(await describeShape(proxied, line)).toBe(await describeShape(direct, line));
    }
    expect(await fetchReply(proxied, 'ACL GENPASS 5')).toHaveLength(8);
    await Promise.all([proxied.close(), direct.close()]);
  });

  test.each([
    ['ACL', 'DRYRUN'],
    ['ACL', 'DRYRUN', 'default'],
    ['ACL', 'CAT'],
    ['ACL'],
    ['CLIENT'],
    ['COMMAND'],
    ['MEMORY'],
    ['PUBSUB'],
  ])('echoes the original bytes in the error for %j', async (...command) => {
    const [proxied, direct] = await twins.connect();
    const bytes = Buffer.from([0xed, 0x4, 0xb7, 0x21]);
    const args = command[1] === 'DRYRUN' ? [bytes, bytes] : [bytes];
    await Promise.all([proxied, direct].map((client) => client.command(...command, ...args)));
    expect(proxied.receivedBytes).toEqual(direct.receivedBytes);
    await Promise.all([proxied.close(), direct.close()]);
  });

  test('lists the same commands as Redis in ACL CAT', async () => {
    const [proxied, direct] = await twins.connect();
    const here = await proxied.command('ACL', 'CAT', 'sortedset');
    const there = await direct.command('ACL', 'CAT', 'sortedset');
    const names = (reply: typeof here) =>
      reply.type === 'array' ? reply.items.map((item) => JSON.stringify(item)).toSorted() : [];
    expect(names(here)).toEqual(names(there));
    await Promise.all([proxied.close(), direct.close()]);
  });

  test('reports the current time, also in a transaction', async () => {
    const [proxied, direct] = await twins.connect();
    const before = Math.floor(Date.now() / 1000);
    const time = /\$\d+\r\n(\d+)/.exec(await fetchReply(proxied, 'TIME'));
    expect(Number(time?.[1])).toBeGreaterThanOrEqual(before);
    const saved = Number((await fetchReply(proxied, 'LASTSAVE')).slice(1));
    expect(Math.abs(saved - before)).toBeLessThan(600);
    const queued = await recordTranscript(proxied, ['MULTI', 'ROLE', 'ACL WHOAMI', 'EXEC']);
    expect(queued.at(-1)).toContain('*2\r\n*3\r\n$6\r\nmaster\r\n');
    await Promise.all([proxied.close(), direct.close()]);
  });
});

test('shows the password hash like Redis', async () => {
  const fixture = await startFixture(['0-16383'], { password: PASSWORD });
  await using client = await fixture.connect();
  await client.command('AUTH', PASSWORD);
  const hash = createHash('sha256').update(PASSWORD).digest('hex');
  expect(await fetchReply(client, 'ACL LIST')).toContain(`user default on #${hash} ~* &* +@all`);
  expect(await fetchReply(client, 'ACL GETUSER default')).toContain(hash);
  await fixture.stop();
});

test("reports the replica port as a replica of its master's proxy", async () => {
  const fixture = await startFixture(['0-16383'], { replicaAddress: '127.0.0.1:0' });
  await using client = await RawClient.connect(fixture.proxy.replicaAddress!);
  const [redis] = fixture.redis;
  const args = ['replica', 'test', redis!.address, '1', '127.0.0.1:7002', '127.0.0.1:6001'];
  await client.command('UMCTL', 'SETREPL', '5', 'NOFLAG', ...args);
  expect(await fetchReply(client, 'ROLE')).toMatch(
    /^\*5\r\n\$5\r\nslave\r\n\$9\r\n127.0.0.1\r\n:6001\r\n\$7\r\nconnect\r\n:-?\d+\r\n$/,
  );
  const info = await fetchReply(client, 'INFO replication');
  for (const line of [
    'role:slave',
    'master_host:127.0.0.1',
    'master_port:6001',
    'master_link_status:down',
  ]) {
    expect(info).toContain(`${line}\r\n`);
  }
  await fixture.stop();
});
