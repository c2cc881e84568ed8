import { parseProbeReply, PROBE_COMMAND, type ProbedBackend } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { freePort, RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { startFixture } from './fixture.ts';
import { LAPSED, LEASE, startShard } from './permits.ts';
import { query, useReplicated } from './use-replicated.ts';

const replicated = useReplicated();
const EVENTUALLY = { timeout: 20_000 };
const SERVED = { slots: [[0, 16_383]], isPeer: false, readError: null, writeError: null };

async function probe(address: string): Promise<readonly ProbedBackend[]> {
  await using client = await RawClient.connect(address);
  const reply = parseProbeReply(getReplyText(await client.command(...PROBE_COMMAND)) ?? '');
  if (!reply.ok) throw new Error(reply.message);
  return reply.value.backends;
}

function containing(text: string): unknown {
  return expect.stringContaining(text);
}

async function expectProbe(address: string, backend: object): Promise<void> {
  await expect.poll(() => probe(address), EVENTUALLY).toEqual([{ ...SERVED, ...backend }]);
}

test('changes nothing, and counts as no command, hit or miss', async () => {
  const { proxy, direct, client } = await startShard(replicated, 'replicated');
  const readTraces = async (): Promise<unknown> => [
    (await query(direct, 'INFO')).match(/^(?:keyspace_\w+|rdb_changes\w+|db\d+):.*/gm),
    proxy.stats().requests.commands,
  ];
  const before = await readTraces();
  await expectProbe(proxy.address, {});
  expect(await readTraces()).toEqual(before);

  await query(client, 'ACL SETUSER default -@all');
  expect(await probe(proxy.address)).toEqual([SERVED]);
});

test('with PORT, replies by itself to any user', async () => {
  const { client } = await startShard(replicated, 'async');
  await query(client, 'ACL SETUSER default -@all');
  expect(await query(client, 'UMCTL PROBE PORT')).toBe('OK');
});

test('finds what keeps clients from writing, but not a full cache', async () => {
  const { proxy, direct, client } = await startShard(replicated, 'async');
  const limit = async (settings: string): Promise<void> => {
    await using server = await RawClient.connect(replicated.servers[0]!.address);
    expect(await query(server, `CONFIG SET ${settings}`)).toBe('OK');
  };
  onTestFinished(() => limit('maxmemory 0 maxmemory-policy noeviction'));
  await query(direct, 'SETRANGE big 20000000 x');
  await limit('maxmemory 15mb');
  await expectProbe(proxy.address, { writeError: containing('OOM ') });
  await limit('maxmemory-policy allkeys-lru');
  await expectProbe(proxy.address, {});
  await query(client, 'CLIENT PAUSE 60000 WRITE');
  await expectProbe(proxy.address, { writeError: containing('CLIENT PAUSE') });
});

test('needs the lease for reads, and an acknowledging replica for durable writes', async () => {
  const { proxy, replica, setPermit, client } = await startShard(replicated, 'replicated');
  setPermit(LAPSED);
  const error = containing('cannot confirm that it still owns the slot');
  await expectProbe(proxy.address, { readError: error, writeError: error });
  setPermit(LEASE);
  await expectProbe(proxy.address, {});
  process.kill(replica.pid, 'SIGSTOP');
  onTestFinished(() => void process.kill(replica.pid, 'SIGCONT'));
  await expectProbe(proxy.address, { writeError: containing('no replica') });
  expect(await query(client, 'GET first')).toBe('1');
});

test('needs no login, and names no address when a peer fails', async () => {
  const passwords = { password: 'client', controlPassword: 'control-secret' };
  const options = { ...passwords, standaloneAddress: '127.0.0.1:0', failureTimeoutMs: 0 };
  const peer = [`127.0.0.1:${await freePort()}`, '100-16383'] as const;
  const fixture = await startFixture(['0-99'], options, [peer]);
  onTestFinished(() => fixture.stop());
  const address = fixture.proxy.standaloneAddress!;
  await expectProbe(address, { slots: [[0, 99]] });

  await using client = await RawClient.connect(address);
  await query(client, 'AUTH client');
  expect(await query(client, 'GET a')).toContain(peer[0]);
  const readError = 'CLUSTERDOWN Hash slot not served: cannot reach the backend';
  await expect
    .poll(async () => (await probe(address))[1], EVENTUALLY)
    .toMatchObject({ slots: [[100, 16_383]], isPeer: true, readError });
});
