import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { encodeCommand } from '@undermoon/resp';
import { afterEach, expect, test } from 'vitest';
import { address } from '../../test/store-fixture.ts';
import { askRoles, rolesOf } from './ask-roles.ts';

const proxies: Server[] = [];
afterEach(() => {
  for (const proxy of proxies.splice(0)) proxy.close();
});

/** A listener that answers each of these commands. */
async function proxyThatSays(replies: Readonly<Record<string, string>>): Promise<string> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      const known = Object.keys(replies).find((name) => bytes.toString().includes(name));
      socket.write(replies[known ?? ''] ?? '-Invalid sub command\r\n');
    });
  });
  proxies.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const bound = server.address();
  assert(bound !== null && typeof bound === 'object');
  return `127.0.0.1:${bound.port}`;
}

const list = (...words: readonly string[]): string => Buffer.from(encodeCommand(words)).toString();
const MASTER = ['cluster:demo', 'role:master', 'node_address:a:1', 'replica:b:2@b:9'];
const REPLICA = ['cluster:demo', 'role:replica', 'node_address:a:2', 'master:b:1@b:9'];
const INFOREPL = `*2\r\n${list(...MASTER)}${list(...REPLICA)}`;
const MOVE = 'demo MIGRATING 1 5-9 7 a:9 a:1 c:9 c:1';

test('a proxy says who has which slots, and what is being moved', async () => {
  const slots = `*1\r\n${list('a:1', '0-99 200')}`;
  const proxy = await proxyThatSays({
    GETEPOCH: ':12\r\n',
    INFOREPL,
    NODESLOTS: `*4\r\n:12\r\n${slots}${list(MOVE)}${list('durability', 'replicated')}`,
  });
  const held = await askRoles(address(proxy));
  expect(held).toMatchObject({
    epoch: 12,
    cluster: 'demo',
    moves: [{ clusterName: 'demo', slots: { ranges: [[5, 9]], tag: { kind: 'migrating' } } }],
    servers: [
      {
        node: 'a:1',
        role: 'master',
        peer: { node: 'b:2', proxy: 'b:9' },
        slots: [
          [0, 99],
          [200, 200],
        ],
      },
      { node: 'a:2', role: 'replica', peer: { node: 'b:1', proxy: 'b:9' }, slots: [] },
    ],
    config: [['durability', 'replicated']],
  });
});

test('one of undermoon 0.6 does not tell slots, and one without metadata nothing', async () => {
  const old = await proxyThatSays({ GETEPOCH: ':12\r\n', INFOREPL });
  expect(await askRoles(address(old))).toMatchObject({ moves: [], servers: [{ slots: null }, {}] });
  const started = await proxyThatSays({ GETEPOCH: ':0\r\n', INFOREPL: '*0\r\n' });
  expect(await askRoles(address(started))).toEqual({
    epoch: 0,
    cluster: null,
    moves: [],
    servers: [],
    config: null,
  });
});

test.each([{ GETEPOCH: ':12\r\n' }, { INFOREPL }])(
  'an error reply is not mistaken for missing metadata (%#)',
  async (replies) => {
    expect(await askRoles(address(await proxyThatSays(replies)))).toBeNull();
  },
);

test('who is silent, and who was not asked in time, is told as such', async () => {
  const gone = address(await proxyThatSays({}));
  proxies.pop()?.close();
  const silent = { proxy: gone, held: null, isNew: false };
  expect(await rolesOf([gone, gone], askRoles, 1000)).toEqual([silent]);
  const never = (): never => assert.fail('asked too late');
  expect(await rolesOf([gone], never, 0)).toEqual([silent]);
});
