import { parseNodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { ServerProbe } from '../src/member/lease/server-probe.ts';
import { ContentsReader } from '../src/member/replication/contents-reader.ts';
import { writeAsyncMarker } from '../src/member/replication/server-queries.ts';
import type { NodeAssignment } from '../src/member/replication/replication.ts';
import { Connector } from '../src/sockets/connector.ts';

async function startServer() {
  const server = await startRedis();
  onTestFinished(() => server.stop());
  const servers = new Connector({ tls: null, logger: silentLogger });
  const address = parseNodeAddress(server.address)!;
  const options = { address, clock: systemClock, connectTimeoutMs: 9000, commandTimeoutMs: 9000 };
  const client = servers.createClient(options);
  onTestFinished(() => client.destroy());
  await client.connect();
  /** Returns the commands that the server receives during the action, such as `info=1`. */
  const listCalls = async (action: () => Promise<unknown>): Promise<string[]> => {
    await client.request(['CONFIG', 'RESETSTAT']);
    await action();
    const reply = await client.request(['INFO', 'commandstats']);
    const stats = reply.ok ? (getReplyText(reply.value) ?? '') : '';
    const calls = stats.matchAll(/^cmdstat_(?!config)(\S+):calls(=\d+)/gm);
    return Array.from(calls, ([, name, count]) => `${name}${count}`).toSorted();
  };
  return { servers, options, client, listCalls };
}

test('a check sends one INFO and looks for no marker, but finds one as soon as it exists', async () => {
  const { client, options, listCalls } = await startServer();
  const reader = new ContentsReader(client);
  const assignment = { nodeAddress: options.address, leaseMs: 1000, durability: 'async' } as const;
  expect((await reader.read(assignment)).contents).toMatchObject({ keyCount: 0, marker: null });
  expect(await listCalls(() => reader.read(assignment))).toEqual(['dbsize=1', 'info=1']);
  await writeAsyncMarker(client, assignment as NodeAssignment);
  expect((await reader.read(assignment)).contents.marker).toMatchObject({ isAsync: true });
});

test('a lease sample reads the run ID once per connection', async () => {
  const { servers, client, options, listCalls } = await startServer();
  const probe = new ServerProbe(servers, { ...options, onUnreachable: () => undefined });
  onTestFinished(() => probe.stop());
  const first = await probe.read();
  expect(await listCalls(() => probe.read())).toEqual(['info=2']);
  expect(await probe.read()).toEqual(first);
  await client.request(['CLIENT', 'KILL', 'TYPE', 'normal']);
  await expect.poll(() => probe.runId).toBe(null);
  expect(await listCalls(() => probe.read())).toContain('info=3');
  expect(probe.runId).toBe(first?.runId);
});
