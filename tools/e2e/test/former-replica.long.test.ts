// Follows "Restore from a former replica" in docs/operations/failover.md.
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { failOverProxy } from '@undermoon/admin';
import { importRdbFile } from '@undermoon/backup';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { RawClient, until } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { memberAddresses, untilDismissed, untilHealthy } from '../src/cluster-state.ts';
import { crashHost, getProxy, registerAgain, startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const running = useCluster(() => startTestCluster({ spareProxies: 1 }));

const KEYS = Array.from({ length: 400 }, (_, i) => `key:${i}`);
const PATIENT = { timeoutMs: 60_000 };

async function send(address: string, ...args: readonly string[]) {
  await using client = await RawClient.connect(address);
  const reply = await client.command(...args);
  if (reply.type === 'error') throw new Error(reply.value);
  return reply;
}

it(
  'restores a shard whose master is lost before a new replica has synced',
  { timeout: 180_000 },
  async () => {
    const cluster = running();
    const { brokerClient, brokerUrl: broker, name } = cluster;
    const listMembers = async () => memberAddresses(await clusterDocument(broker, name));
    const members = await listMembers();
    const [former, lost] = [getProxy(cluster, members[0]), getProxy(cluster, members[1])];
    await untilHealthy(cluster, PATIENT.timeoutMs);
    await send(lost.standaloneAddress, 'MSET', ...KEYS.flatMap((key) => [key, key]));

    // A full sync now takes minutes, as with a large data set.
    for (const { address } of lost.redis)
      await send(address, 'CONFIG', 'SET', 'rdb-key-save-delay', '900000');
    await former.kill();
    await until(
      'the spare has joined',
      async () => !(await listMembers()).includes(former.address),
      PATIENT,
    );
    await former.start();
    await untilDismissed(former.address, PATIENT.timeoutMs);
    await registerAgain(cluster, former);
    await crashHost(lost);
    const listCopies = async () =>
      (await brokerClient.failovers()).blocked
        .map(({ loss }) => /former replica (\S+)/.exec(loss)?.[1] ?? loss)
        .toSorted();
    await expect.poll(listCopies).toEqual(former.redis.map(({ address }) => address).toSorted());

    const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-former-replica-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    for (const [index, address] of (await listCopies()).entries()) {
      const getSetting = async (setting: string) =>
        getReplyText(getReplyItems(await send(address, 'CONFIG', 'GET', setting))[1])!;
      await send(address, 'SAVE');
      const file = path.join(await getSetting('dir'), await getSetting('dbfilename'));
      copyFileSync(file, path.join(folder, `${index}.rdb`));
    }
    await failOverProxy({ broker, address: lost.address, force: true });
    await untilHealthy(cluster, PATIENT.timeoutMs);
    const countKeys = () => send(former.standaloneAddress, 'EXISTS', ...KEYS);
    expect(await countKeys()).toMatchObject({ value: 0 });
    await importRdbFile({ broker, cluster: name, path: folder, onConflict: 'skip' });
    expect(await countKeys()).toMatchObject({ value: KEYS.length });
  },
);
