// A server that cannot take part in transactions: a write across shards is refused, and never runs in parts.
import { startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { A, ask, D, REPLICATED } from './four-shards.ts';
import { connectAsAdmin } from './program-proxy.ts';
import { Shards, TextClient } from './shards.ts';

/** Starts two shards, of which the one with `D` has these settings. */
async function start(args: readonly string[]) {
  const servers = await Promise.all([startRedis(), startRedis({ args })]);
  const shards = await Shards.startProxies(servers, {});
  onTestFinished(async () => {
    await shards.closeClients();
    for (const proxy of shards.proxies) proxy.destroy();
    await Promise.all(servers.map((server) => server.stop()));
  });
  await shards.sendMetadata(
    [
      ['0-8191', 0, 0],
      ['8192-16383', 1, 1],
    ],
    REPLICATED,
  );
  return { servers, shards, client: await shards.connect(0) };
}

test.each([
  ['too few databases', ['--databases', '4'], 'it needs at least 16 databases'],
  ['no EVAL', ['--rename-command', 'EVAL', ''], 'unknown command'],
])('a write across shards is refused if a server has %s', async (_, args, reason) => {
  const { servers, shards, client } = await start(args);
  const refusal = new RegExp(
    `${servers[1].address} cannot run commands across shards: .*${reason}`,
  );
  expect(String(await client.query(`MSET ${A} 1 ${D} 1`))).toMatch(refusal);
  expect((await client.query('MULTI', `INCR ${A}`, `INCR ${D}`, 'EXEC')).at(-1)).toMatch(refusal);
  expect(await client.query(`GET ${A}`, `INCR ${D}`)).toEqual(['(nil)', '1']);
  await using admin = await connectAsAdmin(shards.proxies[1]!);
  await expect
    .poll(() => new TextClient(admin).query('UMCTL REPORT').then(String))
    .toContain(reason);
});

test('a server without KEYS takes part', async () => {
  const { servers, client } = await start(['--rename-command', 'KEYS', '']);
  expect(await client.query(`SET ${A} 1`, `RENAME ${A} ${D}`)).toEqual(['OK', 'OK']);
  expect(await ask(servers[1], `GET ${D}`)).toEqual(['1']);
});
