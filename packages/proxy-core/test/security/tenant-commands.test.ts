// Runs every command of the command table as a tenant, directly and from a script, with arguments that are generated
// from the server's COMMAND DOCS. Nothing outside the tenant's prefix may be read, changed or listed.
import { COMMAND_FLAG, COMMAND_NAMES, hasFlag, takesKeys } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { createProxyServer } from '../../src/index.ts';
import { expandArguments, fetchCommandDocs } from '../command-forms.ts';
import { connect, encodeLogin, grantFromPassword, pipeline, send } from './tenant-fixture.ts';

const KEYS = ['string', 'list', 'set', 'zset', 'hash', 'stream'];
const SECRET = 'confidential';
const CALL = ['EVAL', 'return redis.pcall(unpack(ARGV))', '0'];

function createKeys(prefix: string, value: string): string[][] {
  return [
    ['DEL', ...KEYS.map((key) => prefix + key)],
    ['SET', `${prefix}string`, value],
    ['RPUSH', `${prefix}list`, value, '1', '2', '3', '4', '5', '6', '7', '8'],
    ['SADD', `${prefix}set`, value, '1'],
    ['ZADD', `${prefix}zset`, '1', value, ...'2 1 3 2 4 3 5 4 6 5 7 6'.split(' ')],
    ['HSET', `${prefix}hash`, '1', value],
    ['XADD', `${prefix}stream`, '1-1', '1', value],
    ['XGROUP', 'CREATE', `${prefix}stream`, '1', '0'],
  ];
}

/** Sends commands on a new connection of the tenant, and returns all that it receives. */
async function runAsTenant(address: string, commands: readonly string[][]): Promise<string> {
  const client = await RawClient.connect(address);
  const all = [encodeLogin({ keyPrefix: 'a:' }), ...commands, ['QUIT']];
  await client.send(Buffer.concat(all.map((args) => encodeCommand(args))));
  await client.closed;
  return client.receivedBytes.toString('latin1');
}

test('no command lets a tenant read, change or list what is not its own', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const server = await connect(redis.address);
  // The server logs every access of the proxy to a key outside the prefix, even one that leaves no trace in a reply.
  await pipeline(
    server,
    'HELLO 3',
    'ACL SETUSER proxy on >pw ~a:* ~undermoon:* &* +@all',
    'CONFIG SET hz 500 acllog-max-len 10000',
    ...['', 'b:', 'ab:'].flatMap((prefix) => createKeys(prefix, SECRET)),
    `MSET ${SECRET} 1 b:${SECRET} 1 1 ${SECRET}`,
  );
  const docs = await fetchCommandDocs(redis);
  await using proxy = await createProxyServer({
    address: '127.0.0.1:0',
    upstream: `redis://proxy:pw@${redis.address}`,
    upstreamScriptUsers: true,
    authenticate: grantFromPassword,
  }).listen();
  const other = await connect(proxy.address, { user: SECRET, rules: '&* +@all', keyPrefix: 'b:' });
  await pipeline(other, `CLIENT SETNAME ${SECRET}`, `SUBSCRIBE ${SECRET}`, `SSUBSCRIBE ${SECRET}`);
  await pipeline(other, 'PSUBSCRIBE *');
  const dumpOthers = () =>
    send(
      server,
      'EVAL',
      `local all = {}
      for _, key in ipairs(redis.call('KEYS', '*')) do
        if key:sub(1, 2) ~= 'a:' then
          all[#all + 1] = key .. redis.sha1hex(redis.call('DUMP', key)) .. redis.call('PTTL', key)
        end
      end
      table.sort(all)
      return all`,
      '0',
    );
  const before = await dumpOthers();

  for (const [id, name] of COMMAND_NAMES.entries()) {
    const commands = (takesKeys(id) ? KEYS : ['string']).flatMap((key) =>
      expandArguments(docs(name), key).map((args) => [...name.split('|'), ...args]),
    );
    const inScripts = commands.filter((args, i) => i === 0 || args.length === commands[0]?.length);
    const received = await runAsTenant(proxy.address, [
      ...createKeys('', 'own'),
      ...inScripts.map((args) => [...CALL, ...args]),
      ...createKeys('', 'own'),
      ...commands,
    ]);
    expect(received, name).not.toContain(SECRET);
    expect(await dumpOthers(), name).toBe(before);
    if (hasFlag(id, COMMAND_FLAG.ADMIN) && name !== 'client|list') {
      const direct = await runAsTenant(proxy.address, commands.slice(0, 1));
      expect(direct, name).toMatch(/^\+OK\r\n-(?:NOPERM|ERR unknown|ERR wrong number)/);
    }
  }

  expect(await send(other, 'PING')).toBe('[pong ]');
  server.forgetReceived();
  await server.command('ACL', 'LOG', '10000');
  expect(server.receivedBytes.toString()).not.toMatch(/reason\r\n\$\d+\r\n(?:key|channel)/);
  // The arguments were good enough for the commands to run.
  const stats = await send(server, 'INFO', 'commandstats');
  const succeeded = [...stats.matchAll(/cmdstat_(\S+?):calls=(\d+).*failed_calls=(\d+)/g)].filter(
    ([, , calls, failed]) => Number(calls) > Number(failed),
  );
  expect(succeeded.length).toBeGreaterThan(175);
}, 120_000);
