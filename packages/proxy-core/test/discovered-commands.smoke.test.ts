// Discovery of commands that are not in the command table, using renamed commands on a real server and a scripted
// server.
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { stringKeySlot } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis, startScriptedPeer } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { setCluster } from './fixture.ts';

const RENAMED = [
  'set get mget zunion sort blpop dbsize flushall subscribe object xread config eval debug ping',
].flatMap((names) => names.split(' '));
const PEER = '10.0.0.1:6000';
/** KEY is served by the proxy, FOREIGN by its peer. */
const KEY = 'b';
const FOREIGN = 'a';

let servers: RedisServer[];
let proxy: ProxyServer;
let client: RawClient;

beforeAll(async () => {
  const args = RENAMED.flatMap((name) => ['--rename-command', name, `my.${name}`]);
  servers = await Promise.all([startRenamed(args), startRenamed(args)]);
  proxy = await startProxy();
  await setCluster(
    proxy,
    servers.map(({ address }, i) => [address, i === 0 ? '0-4000' : '4001-8191']),
    { peers: [[PEER, '8192-16383']], roles: false },
  );
  client = await RawClient.connect(proxy.address);
});

afterAll(async () => {
  await client.close();
  proxy.destroy();
  await Promise.all(servers.map((server) => server.stop()));
});

/** Starts a server with renamed commands. PING keeps its name, because the readiness check needs it. */
function startRenamed(args: readonly string[]): Promise<RedisServer> {
  const at = args.indexOf('ping') - 1;
  return startRedis({ args: [...args.slice(0, at), ...args.slice(at + 3)] });
}

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const started = createProxyServer({ address: '127.0.0.1:0', ...options });
  await started.listen();
  return started;
}

function formatReply(reply: RespValue): string {
  if (reply.type === 'map') return `{${reply.entries.flat().map(formatReply).join(' ')}}`;
  if ('items' in reply) return `[${reply.items.map(formatReply).join(' ')}]`;
  return 'value' in reply ? String(reply.value) : reply.type;
}

async function query(line: string, from = client): Promise<string> {
  return formatReply(await from.command(...line.split(' ')));
}

describe('a server with renamed commands', () => {
  test('serves search commands only while it is the only shard', async () => {
    await using server = await startRedis({ args: ['--rename-command', 'strlen', 'ft.search'] });
    await using fresh = await startProxy();
    await setCluster(fresh, [[server.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(fresh.address);
    expect(await query(`FT.SEARCH ${KEY}`, other)).toBe('0');
    await using sharded = await startProxy();
    const layout = [
      [server.address, '0-8191'],
      [servers[1]!.address, '8192-16383'],
    ] as const;
    await setCluster(sharded, layout, { roles: false });
    await using refused = await RawClient.connect(sharded.address);
    expect(await query(`FT.SEARCH ${KEY}`, refused)).toMatch(
      /one of several shards.*--no-sharding/,
    );
  });

  test.each(['2', '3'])('discovers the commands in RESP%s', async (protocol) => {
    const fresh = await startProxy();
    await setCluster(fresh, [[servers[0]!.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(fresh.address);
    await using direct = await RawClient.connect(servers[0]!.address);
    for (const each of [other, direct]) await each.command('HELLO', protocol);
    const names = ['my.zunion', 'my.config', 'my.nosuch', 'my.set'];
    const expected = await direct.command('COMMAND', 'DOCS', ...names);
    // The first round discovers the commands and the second uses the cache.
    for (let i = 0; i < 2; i++) {
      expect(await other.command('COMMAND', 'DOCS', ...names)).toEqual(expected);
    }
    // Only the server validates the arguments, and its errors use the command's original name.
    const shownAt = async (line: string) => query(line, other);
    expect(await shownAt('COMMAND DOCS append')).not.toContain('KEEPTTL');
    expect(await shownAt('COMMAND DOCS append my.set')).toContain('KEEPTTL');
    const [all, echo] = await Promise.all([shownAt('COMMAND DOCS'), shownAt('ECHO after')]);
    expect([all.includes('append'), all.includes('KEEPTTL'), echo]).toEqual([true, true, 'after']);
    expect(await shownAt('MULTI')).toBe('OK');
    expect(await shownAt('COMMAND DOCS my.set')).toBe('QUEUED');
    expect(await shownAt('EXEC')).toContain('KEEPTTL');
    fresh.destroy();
  });

  test.each([
    [`MY.SET ${KEY} 1`, 'OK'],
    [`my.get ${KEY}`, '1'],
    [`my.mget ${KEY} {${KEY}}2`, '[1 null]'],
    [`my.set ${FOREIGN} 1`, `MOVED ${stringKeySlot(FOREIGN)} ${PEER}`],
    [`my.mget ${KEY} ${FOREIGN}`, "CROSSSLOT Keys in request don't hash to the same slot"],
    [`my.zunion 2 {${KEY}}z {${KEY}}y`, '[]'],
    [`my.zunion 2 ${FOREIGN} {${FOREIGN}}2`, `MOVED ${stringKeySlot(FOREIGN)} ${PEER}`],
    [`my.zunion 9 ${KEY}`, 'ERR Invalid arguments specified for command'],
    [`my.sort ${KEY}l`, '[]'],
    [`my.sort ${FOREIGN}`, `MOVED ${stringKeySlot(FOREIGN)} ${PEER}`],
    [`my.sort ${KEY} STORE ${FOREIGN}`, "CROSSSLOT Keys in request don't hash to the same slot"],
    [`my.xread STREAMS {${KEY}}s 0`, 'null'],
    [`my.xread STREAMS ${FOREIGN} 0`, `MOVED ${stringKeySlot(FOREIGN)} ${PEER}`],
    [`my.blpop ${KEY}l 0.01`, 'null'],
    [`my.blpop ${FOREIGN} 0`, `MOVED ${stringKeySlot(FOREIGN)} ${PEER}`],
    [`my.object ENCODING ${KEY}`, 'int'],
    [`my.object encoding ${FOREIGN}`, `MOVED ${stringKeySlot(FOREIGN)} ${PEER}`],
    ['my.set', "ERR wrong number of arguments for 'my.set' command"],
    ['my.dbsize', /^\d+$/],
    ['my.flushall', /^ERR 'my.flushall' is not available .* it names no key/],
    ['my.subscribe x', /^ERR 'my.subscribe' is not available .* changes connection state/],
    ['my.debug jmap', /^ERR 'my.debug' is not available .* it manages one Redis server/],
    ['my.config get save', /^ERR 'my.config get' is not available .* it manages one Redis server/],
    ['my.nosuch x', /^ERR unknown command 'my.nosuch', with args beginning with: 'x'/],
    ['OBJECT nosuch x', /^ERR unknown subcommand 'nosuch'/],
    ['CLUSTER nosuch x', /^ERR unknown subcommand 'nosuch'/],
  ])('handles %s', async (line, expectedReply) => {
    const reply = await query(line);
    if (typeof expectedReply === 'string') expect(reply).toBe(expectedReply);
    else expect(reply).toMatch(expectedReply);
  });

  test('keeps pipelined replies in order while commands wait for discovery', async () => {
    const fresh = await startProxy();
    await setCluster(fresh, [[servers[0]!.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(fresh.address);
    await other.send(
      `ECHO 1\r\nmy.set k 2\r\nAPPEND k 3\r\nmy.get k\r\nmy.sort l\r\nnosuch\r\nSTRLEN k\r\n`,
    );
    const replies = (await other.replies(7)).map(formatReply);
    expect(replies.map((reply) => reply.slice(0, 19))).toEqual([
      '1',
      'OK',
      '2',
      '23',
      '[]',
      'ERR unknown command',
      '2',
    ]);
    fresh.destroy();
  });

  test('runs discovered commands in a transaction', async () => {
    expect(await query('MULTI')).toBe('OK');
    expect(await query(`my.set ${KEY} 5`)).toBe('QUEUED');
    expect(await query(`my.get ${KEY}`)).toBe('QUEUED');
    expect(await query('EXEC')).toBe('[OK 5]');
    expect(await query('MULTI')).toBe('OK');
    expect(await query(`my.set ${FOREIGN} 5`)).toMatch(/^MOVED/);
    expect(await query('EXEC')).toMatch(/^EXECABORT/);
  });

  test('blocks discovered write commands during CLIENT PAUSE WRITE', async () => {
    await using other = await RawClient.connect(proxy.address);
    await query(`my.get ${KEY}`, other);
    await client.command('CLIENT', 'PAUSE', '60000', 'WRITE');
    expect(await query(`my.get ${KEY}`, other)).toBe('5');
    const waiting = query(`my.set ${KEY} 6`, other);
    expect(await query(`my.get ${KEY}`)).toBe('5');
    await client.command('CLIENT', 'UNPAUSE');
    expect(await waiting).toBe('OK');
  });

  test('describes discovered commands in COMMAND like the server', async () => {
    for (const protocol of ['2', '3']) {
      await using other = await RawClient.connect(proxy.address);
      await using direct = await RawClient.connect(servers[0]!.address);
      await other.command('HELLO', protocol);
      await direct.command('HELLO', protocol);
      const args = ['COMMAND', 'INFO', 'my.set', 'my.zunion', 'my.xread', 'my.nosuch'];
      const ours = formatReply(await other.command(...args));
      const theirs = formatReply(await direct.command(...args));
      // The server still uses the original names and adds descriptive notes.
      const standalone = (text: string): string =>
        text
          .replaceAll('my.', '')
          .replaceAll(/\{notes [^{}]*? flags/g, '{flags')
          .replaceAll(/\[notes [^[\]]*? flags/g, '[flags');
      expect(standalone(ours)).toBe(standalone(theirs));
    }
    const count = Number(await query('COMMAND COUNT'));
    const list = await client.command('COMMAND');
    expect(list.type === 'array' && list.items.length).toBe(count);
    expect(await query('COMMAND LIST')).toMatch(/ my\.set /);
    expect(await query('COMMAND LIST FILTERBY PATTERN MY.S*')).toMatch(/my\.set/);
    expect(await query(`COMMAND GETKEYS my.mget a b`)).toBe('[a b]');
    expect(await query(`COMMAND GETKEYS my.nosuch a b`)).toBe('ERR Invalid command specified');
    expect(await query('COMMAND LIST FILTERBY ACLCAT sortedset')).toMatch(/ zadd .*my\.zunion/);
    expect(await query('ACL CAT sortedset')).toMatch(/ zadd .*my\.zunion/);
    expect(await query('ACL CAT sortedset')).not.toMatch(/my\.set/);
    await query('ACL SETUSER reader +my.get %R~b');
    expect(await query('ACL DRYRUN reader my.get b')).toMatch(/OK/);
    expect(await query('ACL DRYRUN reader my.get c')).toMatch(/the 'c' key/);
    expect(await query('COMMAND LIST FILTERBY MODULE nosuch')).toBe('[]');
  });

  test('shows discovered commands in MONITOR, except admin commands', async () => {
    await using monitor = await RawClient.connect(proxy.address);
    await monitor.command('MONITOR');
    for (const line of ['my.config get save', 'my.nosuch', 'my.get', `my.get ${KEY}`])
      await query(line);
    expect((await monitor.replies(1)).map(formatReply).join()).toContain(`] "my.get" "${KEY}"`);
  });

  test('resends a discovered read after a lost connection, but no write', async () => {
    await using redis = await startRedis({
      args: ['get', 'set'].flatMap((name) => ['--rename-command', name, `my.${name}`]),
    });
    await using fresh = await startProxy();
    await setCluster(fresh, [[redis.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(fresh.address);
    await using direct = await RawClient.connect(redis.address);
    for (const line of ['my.set k 1', 'my.get k']) await query(line, other);
    await query('CLIENT PAUSE 60000 WRITE', direct);
    await other.send('my.set k 2\r\nmy.get k\r\n');
    await expect.poll(() => query('CLIENT LIST', direct)).toMatch(/flags=b .* cmd=set /);
    await query('CLIENT KILL TYPE normal', direct);
    await query('CLIENT UNPAUSE', direct);
    const [write, read] = await other.replies(2);
    expect([write?.type, formatReply(read!)]).toEqual(['error', '1']);
  });

  test('discovers commands again after the server restarts', async () => {
    const [first] = servers;
    await first!.restart();
    await expect.poll(() => query('my.dbsize')).toBe('0');
    expect(await query(`my.set {${KEY}}x 1`)).toMatch(/OK|MOVED/);
  });

  test.each([
    ['without', []],
    ['with', [{ name: 'any', onCommand: () => undefined }]],
  ])(
    'does not call a command unknown while no server can be asked, %s plugins',
    async (_, plugins) => {
      await using alone = await startProxy({ plugins, controlPassword: 'control-secret' });
      await setCluster(alone, [['127.0.0.1:1', '0-16383']], { roles: false });
      await using other = await RawClient.connect(alone.address);
      expect(await query('my.get k', other)).toMatch(/^CLUSTERDOWN/);
    },
  );

  test('does not call a command unknown while a script blocks the server', async () => {
    const args = ['--rename-command', 'get', 'my.get', '--busy-reply-threshold', '1'];
    await using redis = await startRedis({ args });
    await using fresh = await startProxy();
    await setCluster(fresh, [[redis.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(fresh.address);
    await using script = await RawClient.connect(redis.address);
    await using direct = await RawClient.connect(redis.address);
    // This opens the connection that the proxy uses for lookups.
    await query('nosuch', other);
    const killed = script.command('EVAL', 'while true do end', '0');
    await expect.poll(() => query('PING', direct)).toMatch(/^BUSY/);
    const reply = await query('my.get k', other);
    await query('SCRIPT KILL', direct);
    await killed;
    expect(reply).toMatch(/^CLUSTERDOWN/);
    await expect.poll(() => query('my.get k', other)).toBe('null');
  });

  test('rejects a command whose keys cannot be prefixed for a tenant, and runs it in another database', async () => {
    await using fresh = await startProxy({
      standaloneAddress: '127.0.0.1:0',
      controlPassword: 'control-secret',
      authenticate: () => ({ rules: '~* +@all', keyPrefix: 'a:' }),
    });
    await setCluster(fresh, [[servers[0]!.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(fresh.standaloneAddress!);
    expect(await query('AUTH a pw', other)).toBe('OK');
    expect(await query('my.xread STREAMS s 0', other)).toMatch(/limited to the tenant's keys$/);
    await using open = await startProxy({ standaloneAddress: '127.0.0.1:0' });
    await setCluster(open, [[servers[0]!.address, '0-16383']], { roles: false });
    await using selecting = await RawClient.connect(open.standaloneAddress!);
    expect(await query('SELECT 1', selecting)).toBe('OK');
    await query('XADD only-here 1-1 f v', selecting);
    expect(await query('my.xread STREAMS only-here 0', selecting)).toContain('1-1');
  });

  test('discovers at most discoveredCommandsMax commands, and none if it is 0', async () => {
    for (const [discoveredCommandsMax, second] of [
      [1, /^ERR unknown command/],
      [0, /^ERR unknown command/],
      [2, /^1|null/],
    ] as const) {
      const limited = await startProxy({ internalLimits: { discoveredCommandsMax } });
      await setCluster(limited, [[servers[0]!.address, '0-16383']], { roles: false });
      await using other = await RawClient.connect(limited.address);
      const set = await query('my.set k 1', other);
      expect(set).toMatch(discoveredCommandsMax === 0 ? /^ERR unknown command/ : /^OK/);
      expect(await query('my.get k', other)).toMatch(second);
      limited.destroy();
    }
  });
});

describe('a server with a module', () => {
  const set = (...args: string[]): string =>
    `*${args.length}\r\n${args.map((arg) => `+${arg}\r\n`).join('')}`;
  const entry = (name: string, flags: string[], keys: [number, number, number]): string =>
    `*6\r\n$${name.length}\r\n${name}\r\n:-2\r\n${set(...flags)}${keys.map((key) => `:${key}\r\n`).join('')}`;
  const MODULE: Record<string, string> = {
    'json.set': entry('json.set', ['write', 'denyoom'], [1, 1, 1]),
    'ft._list': entry('ft._list', ['readonly'], [0, 0, 0]),
    'ft.create': entry('ft.create', ['write'], [0, 0, 0]),
    'ts.madd': entry('ts.madd', ['write', 'movablekeys'], [0, 0, 0]),
  };
  const log: string[] = [];

  function answerOf(request: readonly Buffer[]): string {
    const [name = '', kind, ...rest] = request.map((arg) => arg.toString().toLowerCase());
    if (name !== 'command') {
      if (name !== 'client') log.push(name);
      return '+OK\r\n';
    }
    if (kind === 'getkeys') return encodeCommand([request[3] ?? '', request[6] ?? '']).toString();
    if (kind === 'list') return encodeCommand(['get', 'json.set', 'ft._list']).toString();
    const known = (arg: string): string => MODULE[arg] ?? '*-1\r\n';
    return `*${rest.length}\r\n${rest.map(known).join('')}`;
  }

  test('is queried once per command name', async () => {
    await using peer = await startScriptedPeer({
      connections: Array.from({ length: 12 }, () => []),
      always: answerOf,
    });
    const started = await startProxy();
    await setCluster(started, [[peer.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(started.address);
    const infos = (): number =>
      peer.requests.filter(([name, kind]) => name === 'COMMAND' && kind === 'INFO').length;
    expect(await query('JSON.SET doc $ 1', other)).toBe('OK');
    expect(await query('json.set doc $ 1', other)).toBe('OK');
    expect(infos()).toBe(1);
    expect(await query('FT._LIST x', other)).toBe('OK');
    expect(await query('FT.CREATE x', other)).toBe('OK');
    expect(await query('TS.MADD {a}1 t v {a}2 t v', other)).toBe('OK');
    expect(await query('TS.MADD a t v b t v', other)).toMatch(/^CROSSSLOT/);
    expect(await query('BF.LOAD k', other)).toMatch(/^ERR unknown command/);
    expect(await query('BF.LOAD k', other)).toMatch(/^ERR unknown command/);
    expect(log).toEqual(['json.set', 'json.set', 'ft._list', 'ft.create', 'ts.madd']);
    expect(await query('COMMAND LIST FILTERBY PATTERN *.*', other)).toBe(
      '[json.set ft._list ft.create ts.madd]',
    );
    started.destroy();
  });

  test.each([
    ['an error', '-BUSY Redis is busy\r\n'],
    ['malformed', '*1\r\n:x\r\n'],
    ['nested too deeply', `${'*1\r\n'.repeat(2000)}:1\r\n`],
  ])('caches nothing while the reply to a lookup is %s', async (_, failure) => {
    let isFailing = true;
    await using peer = await startScriptedPeer({
      connections: Array.from({ length: 12 }, () => []),
      always: (args) => (isFailing && String(args[0]) === 'COMMAND' ? failure : answerOf(args)),
    });
    await using started = await startProxy();
    await setCluster(started, [[peer.address, '0-16383']], { roles: false });
    await using other = await RawClient.connect(started.address);
    expect(await query('COMMAND LIST', other)).not.toContain('json.set');
    expect(await query('JSON.SET doc $ 1', other)).toMatch(/^CLUSTERDOWN/);
    isFailing = false;
    await expect.poll(() => query('COMMAND LIST', other)).toContain('ft._list');
    expect(await query('JSON.SET doc $ 1', other)).toBe('OK');
  });
});
