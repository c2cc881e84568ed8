import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:net';
import { encodeCommand } from '@undermoon/resp';
import { listenAsProxy } from '@undermoon/testkit';
import { afterEach, expect, test } from 'vitest';
import { address } from '../../test/store-fixture.ts';
import { fetchRoles, collectRoleReports } from './fetch-roles.ts';

const proxies: Server[] = [];
afterEach(() => {
  for (const proxy of proxies.splice(0)) proxy.close();
});

/** Starts a fake proxy with a fixed reply for each command. */
async function startFakeProxy(replies: Readonly<Record<string, string>>): Promise<string> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      const known = Object.keys(replies).find((name) => bytes.toString().includes(name));
      socket.write(replies[known ?? ''] ?? '-Invalid sub command\r\n');
    });
  });
  proxies.push(server);
  return listenAsProxy(server);
}

const list = (...args: readonly string[]): string => Buffer.from(encodeCommand(args)).toString();
const MASTER = ['cluster:demo', 'role:master', 'node_address:a:1', 'replica:b:2@b:9'];
const REPLICA = ['cluster:demo', 'role:replica', 'node_address:a:2', 'master:b:1@b:9'];
const INFOREPL = `*2\r\n${list(...MASTER)}${list(...REPLICA)}`;
const MIGRATION = 'demo MIGRATING 1 5-9 7 a:9 a:1 c:9 c:1';

test('reads the roles, slots and migrations of a proxy', async () => {
  const slots = `*1\r\n${list('a:1', '0-99 200')}`;
  const proxy = await startFakeProxy({
    GETEPOCH: ':12\r\n',
    INFOREPL,
    NODESLOTS: `*4\r\n:12\r\n${slots}${list(MIGRATION)}${list('durability', 'replicated')}`,
  });
  const metadata = await fetchRoles(address(proxy));
  expect(metadata).toMatchObject({
    epoch: 12,
    cluster: 'demo',
    moves: [{ clusterName: 'demo', slots: { ranges: [[5, 9]], tag: { kind: 'migrating' } } }],
    servers: [
      {
        node: 'a:1',
        role: 'master',
        peers: [{ nodeAddress: 'b:2', proxyAddress: 'b:9' }],
        slots: [
          [0, 99],
          [200, 200],
        ],
      },
      {
        node: 'a:2',
        role: 'replica',
        peers: [{ nodeAddress: 'b:1', proxyAddress: 'b:9' }],
        slots: [],
      },
    ],
    config: [['durability', 'replicated']],
  });
});

test('reads the users of a proxy, and does not mistake a refusal for having none', async () => {
  const info = { cluster_name: 'demo', epoch: 12, version: 1, has_control_password: true };
  const replies = { GETEPOCH: ':12\r\n', INFOREPL, INFOUSERS: `+${JSON.stringify(info)}\r\n` };
  const open = await startFakeProxy({
    ...replies,
    GETUSERS: '+{"version":1,"request_ids":[],"users":[]}\r\n',
  });
  expect((await fetchRoles(address(open)))?.users).toMatchObject({ version: 1 });
  const closed = await startFakeProxy({ ...replies, GETUSERS: '-NOAUTH no\r\n' });
  expect((await fetchRoles(address(closed)))?.users).toBe('redacted');
});

test('handles a 0.6 proxy without slots and a proxy without metadata', async () => {
  const old = await startFakeProxy({ GETEPOCH: ':12\r\n', INFOREPL });
  expect(await fetchRoles(address(old))).toMatchObject({
    moves: [],
    servers: [{ slots: null }, {}],
  });
  const started = await startFakeProxy({ GETEPOCH: ':0\r\n', INFOREPL: '*0\r\n' });
  expect(await fetchRoles(address(started))).toEqual({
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
    expect(await fetchRoles(address(await startFakeProxy(replies)))).toBeNull();
  },
);

test('reports unreachable proxies and those not queried before the deadline', async () => {
  const gone = address(await startFakeProxy({}));
  proxies.pop()?.close();
  const silent = { proxy: gone, metadata: null, isNew: false };
  expect(await collectRoleReports([gone, gone], fetchRoles, 1000)).toEqual([silent]);
  const never = (): never => assert.fail('asked too late');
  expect(await collectRoleReports([gone], never, 0)).toEqual([silent]);
});
