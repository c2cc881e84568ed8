import assert from 'node:assert/strict';
import { toClusterName } from '@undermoon/admin/internal';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { HOST_PORTS } from '@undermoon/cluster-meta';
import { KINDS } from '@undermoon/kubernetes-client';
import { getReplyItems } from '@undermoon/resp';
import { RawClient, until } from '@undermoon/testkit';
import type { TestedCluster } from '../cluster.ts';
import { Helm } from '../helm.ts';
import type { Scenario, Scene } from '../scenario.ts';
import { createArchiveClaim, createKey, FIRST } from './backup.ts';
import { removeAll } from './objects.ts';

const STEP_MS = 180_000;
const WAIT = { timeoutMs: STEP_MS, intervalMs: 250 };
const SECOND = { ...FIRST, location: 'second' };
const THIRD = { ...FIRST, location: 'third' };
/** Two sites share the lab's cores. */
const SMALL = { clusterName: 'demo', brokers: 1, coordinators: 1 };
const KEYS = Array.from({ length: 100 }, (_, n) => `key:${n}`);

/** Scenarios for `spec.standby`. */
export const STANDBY: readonly Scenario[] = [
  {
    name: "the standby's pod and the archiver follow the role of the cluster",
    needs: ['shards', 'the Kubernetes stub'],
    run: followRole,
  },
  {
    name: 'a standby takes over, fails back, and is promoted by force',
    needs: ['shards', 'two nodes', 'helm'],
    run: async (scene) => {
      const helm = new Helm(scene.target, scene.namespace);
      try {
        await followGuide(scene, helm);
      } catch (error) {
        console.error(await helm.kubectl('get undermoon,pods --output wide'));
        const selector = '-l app.kubernetes.io/component=standby';
        console.error(await helm.kubectl(`logs ${selector} --prefix --tail=30`).catch(String));
        throw error;
      }
    },
  },
];

const toBackup = (archive: object): object => ({ ...archive, uploadInterval: '200ms' });

const untilPhase = (cluster: TestedCluster, expected: string, size?: number): Promise<void> =>
  cluster.untilStatus(
    `${cluster.name} has the phase ${expected}`,
    STEP_MS,
    ({ phase, shards }) => phase === expected && shards === (size ?? shards),
  );

/** The stub runs only brokers, so this makes the requests of the standby's pod and of the commands. */
async function followRole(scene: Scene): Promise<void> {
  const cluster = scene.cluster('copy', { shards: 2, standby: FIRST, backup: SECOND });
  const params = { name: toClusterName(cluster.name) };
  const untilPods = (standby: number, backup: number): Promise<unknown> =>
    until(
      `${standby} standby and ${backup} archiver run`,
      async () =>
        (await cluster.pods('standby')).length === standby &&
        (await cluster.pods('backup')).length === backup,
      WAIT,
    );
  await createKey(cluster, FIRST.keySecret);
  await cluster.apply();
  await untilPods(1, 0);
  await using broker = await cluster.connectToBroker();
  assert.equal(await broker.cluster(params.name), null);
  await actAsStandby(broker, cluster, 'a1');
  await untilPods(1, 0);
  assert.match((await cluster.status())?.standbyLag ?? '', /^\ds$/);

  const { nodes = [] } = (await broker.cluster(params.name)) ?? {};
  const servers = nodes.flatMap(({ shard, address }) =>
    shard === 5 ? { address, runId: 'r' } : [],
  );
  const shards = [{ id: 5, slots: [[0, 16_383]] as const, servers }];
  await broker.call('promoteStandby', { params, body: { runner: 'pod', shards } });
  // The stub's pods do not become ready with the promotion, which is what wakes the operator.
  await cluster.apply({ failoverMaxLoss: 10 });
  await untilPhase(cluster, 'Ready', 2);
  await untilPods(0, 1);

  await broker.call('changeRole', { params, body: { from: 'primary', to: 'fenced' } });
  await broker.call('changeRole', { params, body: { from: 'fenced', to: 'demoted' } });
  await cluster.apply({ failoverMaxLoss: 20 });
  await untilPhase(cluster, 'Demoted');
  await cluster.untilCondition('StandbyReady', 'Promoted', STEP_MS);
  await untilPods(0, 1);

  const discard = (await broker.cluster(params.name))?.id;
  await cluster.apply({ standby: { ...THIRD, discard } });
  const untilDiscarding = (isExpected: boolean): Promise<unknown> =>
    until(
      `--discard is ${isExpected ? 'set' : 'gone'}`,
      async () => {
        const { kubernetes } = scene.target;
        const found = await kubernetes.get(KINDS.deployment, 'copy-standby', scene.namespace);
        return found !== null && JSON.stringify(found).includes('--discard') === isExpected;
      },
      WAIT,
    );
  await untilDiscarding(true);
  await actAsStandby(broker, cluster, 'a3');
  await untilDiscarding(false);
  await untilPods(1, 0);
  await removeAll(scene, cluster);
}

/** Follows a primary with one shard, until the resource shows that. */
async function actAsStandby(
  broker: BrokerClient,
  cluster: TestedCluster,
  archiveId: string,
): Promise<void> {
  const params = { name: toClusterName(cluster.name) };
  const runner = 'pod';
  const shards = [{ id: 5, slots: [[0, 16_383]] as const }];
  const shape = { runner, archiveId, location: '/archive', shards, replicas: 1, lostServers: [] };
  await broker.call('shapeStandby', { params, body: { ...shape, replacesData: true } });
  const state = { isFinal: false, missingReplicas: 0, error: null, hasPromotionFailed: false };
  const isShown = async (): Promise<boolean> => {
    const body = { runner, phase: 'following', pointTime: Date.now(), ...state } as const;
    await broker.call('reportStandby', { params, body });
    return (await cluster.status())?.phase === 'Standby';
  };
  await until('the resource has the phase Standby', isShown, WAIT);
}

/** One resource, with the commands and the client of its user. */
class Site {
  readonly cluster: TestedCluster;
  /** Set if it has TLS. */
  ca: string | undefined;
  readonly #helm: Helm;

  constructor(cluster: TestedCluster, helm: Helm) {
    this.cluster = cluster;
    this.#helm = helm;
  }

  run(command: string): Promise<string> {
    return this.#helm.kubectl(`exec ${this.cluster.name}-a-0 -c proxy -- undermoon ${command}`);
  }

  readStandbyLog(): Promise<string> {
    return this.#helm.kubectl(`logs deploy/${this.cluster.name}-standby`);
  }

  async write(value: string): Promise<void> {
    assert.equal(await this.#send('MSET', ...KEYS.flatMap((key) => [key, value])), 'OK');
  }

  async expectValue(value: string): Promise<void> {
    assert.equal(await this.#send('MGET', ...KEYS), KEYS.map(() => value).join());
  }

  async expectRefusal(reason: RegExp): Promise<void> {
    assert.match(await this.#send('SET', 'refused', '1'), reason);
  }

  async #send(...command: string[]): Promise<string> {
    const { cluster, ca } = this;
    const address = `${(await cluster.pod(`${cluster.name}-a-0`)).ip}:${HOST_PORTS.standalone}`;
    await using client = await (ca === undefined
      ? RawClient.connect(address)
      : RawClient.connectTls(address, { ca, servername: cluster.host }));
    await client.command('AUTH', await cluster.readCredential('password'));
    const reply = await client.command(...command);
    return (reply.type === 'array' ? getReplyItems(reply) : [reply])
      .map((item) => ('value' in item ? String(item.value) : item.type))
      .join();
  }
}

/** Follows the section "On Kubernetes" of docs/guides/standby.md, with two resources that share a volume as the sites. */
async function followGuide(scene: Scene, helm: Helm): Promise<void> {
  const tls = { secretName: 'west-tls' };
  const east = new Site(scene.cluster('east', { ...SMALL, backup: toBackup(FIRST) }), helm);
  const west = new Site(scene.cluster('west', { ...SMALL, tls, shards: 2 }), helm);
  await step('start both sites', async () => {
    await createArchiveClaim(scene.target, scene.namespace);
    await createKey(east.cluster, FIRST.keySecret);
    west.ca = await west.cluster.issueCertificate(tls.secretName);
    await east.cluster.apply();
    await east.cluster.untilCondition('ArchiverRunning', 'Running', STEP_MS);
    await east.run('standby enable demo');
    await west.cluster.apply({ standby: FIRST, backup: toBackup(SECOND) });
    await untilPhase(west.cluster, 'Standby', 1);
    await east.cluster.untilReady(STEP_MS);
    await east.write('first');
    assert.match(await west.run('status'), /^role +standby, .* behind/m);
    await west.expectRefusal(/^CLUSTERDOWN .*standby/);
    assert.match(await helm.kubectl('get undermoon west -o wide'), / Standby .* \d+s /);
  });
  await step("replace the standby's pods, and follow a scale-out", async () => {
    const pods = await west.cluster.pods('storage');
    await west.cluster.apply({ redisArgs: ['--hz', '20'] });
    await untilPhase(west.cluster, 'Standby', 1);
    for (const { name, uid } of pods) assert.notEqual((await west.cluster.pod(name)).uid, uid);
    await east.cluster.apply({ shards: 2 });
    await untilPhase(east.cluster, 'Ready', 2);
    await untilPhase(west.cluster, 'Standby', 2);
    const loads = (await west.readStandbyLog()).match(/loading a snapshot/g);
    assert.equal(loads?.length, 2, 'each shard is loaded once');
  });
  await step('switch over', async () => {
    await east.write('last');
    await east.run('standby demote demo');
    await east.expectRefusal(/^READONLY/);
    await west.run('standby promote demo');
    await west.expectValue('last');
    await west.write('second');
    await untilPhase(west.cluster, 'Ready', 2);
    await west.cluster.untilCondition('ArchiverRunning', 'Running', STEP_MS);
    await west.run('standby enable demo');
  });
  await step('fail back', async () => {
    await east.cluster.apply({ standby: SECOND });
    await untilPhase(east.cluster, 'Standby', 2);
    await east.cluster.apply({ backup: toBackup(THIRD) });
  });
  await recoverFromDisaster(east, west);
  await step('delete both', async () => {
    for (const { cluster } of [east, west]) await cluster.remove();
    for (const { cluster } of [east, west]) await cluster.untilGone(STEP_MS);
  });
}

/** Promotes `east` without a demotion of `west`, which then becomes the primary again. */
async function recoverFromDisaster(east: Site, west: Site): Promise<void> {
  await step('promote by force', async () => {
    await east.run('standby promote demo --force --yes');
    await east.expectValue('second');
    await east.write('third');
    await untilPhase(west.cluster, 'Fenced');
    await west.expectRefusal(/^READONLY/);
    await east.cluster.untilCondition('ArchiverRunning', 'Running', STEP_MS);
    await east.run('standby enable demo');
  });
  await step('give up the writes of the fenced site', async () => {
    await west.run('standby demote demo');
    await west.cluster.apply({ standby: THIRD });
    let discard: string | undefined;
    await west.cluster.untilStatus('the standby asks for consent', STEP_MS, ({ message }) => {
      discard = /spec\.standby\.discard to "(.+)"/.exec(message)?.[1];
      return discard !== undefined;
    });
    await west.expectRefusal(/^READONLY/);
    await west.cluster.apply({ standby: { ...THIRD, discard } });
    await untilPhase(west.cluster, 'Standby', 2);
    await west.cluster.apply({ backup: toBackup({ ...FIRST, location: 'fourth' }) });
    await east.run('standby demote demo');
    await west.run('standby promote demo');
    await west.expectValue('third');
    await untilPhase(west.cluster, 'Ready', 2);
    await west.cluster.untilCondition('ArchiverRunning', 'Running', STEP_MS);
  });
}

async function step(title: string, work: () => Promise<void>): Promise<void> {
  const startedAt = performance.now();
  await work();
  console.info(`  ${title} (${Math.round((performance.now() - startedAt) / 1000)} s)`);
}
