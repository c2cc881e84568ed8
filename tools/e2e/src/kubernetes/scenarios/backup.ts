import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { toClusterName } from '@undermoon/admin/internal';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { KINDS, type KubernetesObject } from '@undermoon/kubernetes-client';
import { RawClient, until } from '@undermoon/testkit';
import { PreloadedKeys } from '../../chaos/preloaded-keys.ts';
import type { TestedCluster } from '../cluster.ts';
import type { Scenario, Scene } from '../scenario.ts';
import { removeAll } from './objects.ts';

const STEP_MS = 300_000;
const WAIT = { timeoutMs: STEP_MS, intervalMs: 250 };
export const FIRST = {
  location: 'first',
  claimName: 'archives',
  keySecret: 'archive-key',
} as const;
const SECOND = { ...FIRST, location: 'second' };

/** Scenarios for `spec.backup` and `spec.restore`. */
export const BACKUP: readonly Scenario[] = [
  {
    name: 'a backup is restored once, even if the resource is recreated',
    needs: ['the Kubernetes stub'],
    run: restoreOnce,
  },
  {
    name: 'a backup moves to a new location, is turned off, and fills a new cluster',
    needs: ['two nodes'],
    run: backUpAndRestore,
  },
];

/** The stub runs no Jobs, so this sets their status. */
async function restoreOnce(scene: Scene): Promise<void> {
  const { kubernetes, stub } = scene.target;
  const ref = { plural: 'jobs', namespace: scene.namespace, name: 'once-restore' };
  const getJob = (): Promise<KubernetesObject | null> =>
    kubernetes.get(KINDS.job, ref.name, ref.namespace);
  const finishJob = async (type: string): Promise<void> => {
    await until('the Job exists', async () => (await getJob()) !== null, WAIT);
    const status = { conditions: [{ type, status: 'True' }] };
    stub?.store.patch(ref, { fields: { status }, isStatus: true });
  };
  const cluster = scene.cluster('once', { restore: FIRST, backup: SECOND });
  await createKey(cluster, FIRST.keySecret);
  await cluster.apply();
  await finishJob('Failed');
  await cluster.untilCondition('Restored', 'Failed', STEP_MS);
  assert.deepEqual(await cluster.pods('backup'), []);
  await using broker = await cluster.connectToBroker();
  const name = toClusterName(cluster.name);
  assert.match((await broker.users(name)).users[0]?.rules ?? '', /^off /);

  await kubernetes.remove(KINDS.job, ref.name, ref.namespace);
  await finishJob('Complete');
  await cluster.untilReady(STEP_MS);
  await cluster.untilCondition('ArchiverRunning', 'Running', STEP_MS);
  await until('the lockout ends', async () => (await broker.users(name)).users.length === 0, WAIT);

  await cluster.remove();
  await cluster.untilGone(STEP_MS);
  await cluster.apply();
  await cluster.untilReady(STEP_MS);
  assert.equal(await getJob(), null);
  await removeAll(scene, cluster);
}

export async function createArchiveClaim(
  target: Scene['target'],
  namespace: string,
): Promise<void> {
  await target.kubernetes.create(KINDS.persistentVolumeClaim, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: FIRST.claimName, namespace },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  });
}

async function backUpAndRestore(scene: Scene): Promise<void> {
  await createArchiveClaim(scene.target, scene.namespace);
  const persistence = { enabled: false };
  const source = scene.cluster('source', { persistence, backup: FIRST });
  await createKey(source, FIRST.keySecret);
  await source.apply();
  await source.untilReady(STEP_MS);
  await using broker = await source.connectToBroker();
  const password = await source.readCredential('password');
  await using keys = new PreloadedKeys(await source.proxies(), 0, { password });
  for (const backup of [FIRST, SECOND]) {
    await source.apply({ backup });
    await untilArchived(broker, backup.location);
  }
  await keys.fill(STEP_MS);
  await untilArchived(broker, SECOND.location);
  await source.apply({ backup: undefined, restore: FIRST });
  await until('the token is revoked', async () => (await broker.tokens()).length === 0, WAIT);
  assert.deepEqual(await broker.backups(), []);
  await source.untilCondition('Restored', 'Skipped', STEP_MS);
  await keys.verify(STEP_MS);
  await removeAll(scene, source);

  const copy = scene.cluster('copy', { persistence, backup: { ...FIRST, location: 'third' } });
  await createKey(copy, 'wrong-key');
  await copy.apply({ restore: { ...SECOND, keySecret: 'wrong-key' } });
  await copy.untilStatus('the wrong key is reported', STEP_MS, ({ message }) =>
    /^restore: .*key/.test(message),
  );
  const newPassword = await copy.readCredential('password');
  await using client = await RawClient.connect(copy.proxyIn('copy-a-0'));
  assert.equal((await client.command('AUTH', newPassword)).type, 'error');
  await using server = await RawClient.connect(`${(await copy.pod('copy-a-0')).ip}:7001`);
  await server.command('AUTH', await copy.readCredential('redis-password'));
  assert.notEqual((await server.command('SET', 'earlier-attempt', '1')).type, 'error');

  await copy.apply({ restore: { ...SECOND, settings: true } });
  await copy.untilReady(STEP_MS);
  await keys.verifyCopy(await copy.proxies(), newPassword, STEP_MS);
  assert.notEqual((await server.command('GET', 'earlier-attempt')).type, 'bulk');
  await using newBroker = await copy.connectToBroker();
  await untilArchived(newBroker, 'third');
  await removeAll(scene, copy);
}

export const createKey = (cluster: TestedCluster, name: string): Promise<void> =>
  cluster.applySecret(name, { key: randomBytes(32).toString('hex') });

/** Waits until a location has all writes so far. */
export async function untilArchived(broker: BrokerClient, location: string): Promise<void> {
  const now = Date.now();
  const isArchived = async (): Promise<boolean> =>
    (await broker.backups()).some(
      ({ report }) => report?.location.endsWith(location) && (report.newestTime ?? 0) > now,
    );
  await until(`the backup in ${location} is up to date`, isArchived, WAIT);
}
