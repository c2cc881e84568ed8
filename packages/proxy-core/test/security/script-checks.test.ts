// Commands that a server's own check would let a script run. `script-gate.test.ts` searches for more in the long tier.
import { findRedis7, findRedis8, findValkey, startRedis } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer } from '../../src/index.ts';
import { connect, pipeline, send } from './tenant-fixture.ts';

const CALL = ['EVAL', 'return redis.call(unpack(ARGV))', '0'];
const DENIAL = /can't access|no permissions|^NOPERM/i;
const COMMON = ['PFMERGE @', 'SORT @ LIMIT\0 0 1'];

describe.each([
  { name: 'Redis 7', engine: findRedis7(), commands: COMMON },
  { name: 'Redis 8', engine: findRedis8(), commands: ['SET @ 1 IFNE 2 XX', 'DELEX @ IFEQ 1'] },
  { name: 'Valkey', engine: findValkey(), commands: [...COMMON, 'SET @ 1 IFEQ 1', 'DELIFEQ @ 1'] },
])('$name', ({ engine, commands }) => {
  test.skipIf(engine === null)('a script is denied what the gate denies', async () => {
    // The renamed commands stand in for those of a module.
    const args = ['randomkey', 'strlen'].flatMap((name) => [
      '--rename-command',
      name,
      `my.${name}`,
    ]);
    const redis = await startRedis({ args, ...(typeof engine === 'string' ? { engine } : {}) });
    onTestFinished(() => redis.stop());
    await using proxy = await createProxyServer({
      address: '127.0.0.1:0',
      upstream: `redis://${redis.address}`,
      upstreamScriptUsers: true,
    }).listen();
    const user = await connect(proxy.address);
    await send(user, 'ACL', 'SETUSER', 'app', 'on', '>pw', '~own:*', '%W~inbox:*', '+@all');
    await send(user, 'ACL', 'SETUSER', 'reader', 'on', '>pw', '%R~*', '+@all');
    const runTwice = async (line: string): Promise<string[]> =>
      (await pipeline(user, line, [...CALL, ...line.split(' ')])).map((reply) =>
        DENIAL.test(reply) ? 'denied' : reply.startsWith('ERR') ? reply : 'allowed',
      );

    await send(user, 'AUTH', 'app', 'pw');
    for (const line of [...commands.map((each) => each.replace('@', 'inbox:1')), 'my.randomkey']) {
      expect(await runTwice(line), line).toEqual(['denied', 'denied']);
    }
    for (const [i, each] of [...commands, 'my.strlen @'].entries()) {
      const verdict = each.includes('\0') ? 'denied' : 'allowed';
      expect(await runTwice(each.replace('@', `own:${i}`)), each).toEqual([verdict, verdict]);
    }
    expect(await runTwice('SET inbox:1 1 EX 100')).toEqual(['allowed', 'allowed']);
    const copy = (...options: string[]): Promise<string> =>
      send(user, ...CALL, 'COPY', 'own:source', 'own:copy', ...options);
    await send(user, 'SET', 'own:source', '1');
    expect(await copy('DB', '1')).toMatch(/^ERR .* DB option/);
    expect(await copy('REPLACE', 'db\0', '1')).toMatch(/^ERR .* DB option/);
    expect(await copy('REPLACE')).toBe('1');
    await send(user, 'AUTH', 'reader', 'pw');
    expect(await runTwice('my.randomkey')).toEqual(['allowed', 'allowed']);
  });
});
