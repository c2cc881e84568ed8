// Follows docs/guides/kubernetes.md with Helm, kubectl and the charts' defaults.
import assert from 'node:assert/strict';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { until } from '@undermoon/testkit';
import { Applications } from '../applications.ts';
import { type Pod, TestedCluster } from '../cluster.ts';
import { CLUSTER_ADDRESS } from '../external-clients.ts';
import { Helm } from '../helm.ts';
import type { Scenario, Scene } from '../scenario.ts';
import { createArchiveClaim, createKey, FIRST, untilArchived } from './backup.ts';

const STEP_MS = 420_000;
const EXTERNAL = `cluster.externalAccess.type=NodePort,cluster.externalAccess.clusterAddress=${CLUSTER_ADDRESS}`;
/** As on OpenShift: a user without a passwd entry, in the group 0. */
const USER = 'podSecurityContext.runAsUser=1000660000';
const DEMO = `cluster.tls.secretName=demo-tls,cluster.${USER}`;

/** Installation with Helm. */
export const INSTALLED: readonly Scenario[] = [
  {
    name: 'the guide works to its end, with TLS and under load',
    needs: ['shards', 'three nodes', 'node power control', 'another image', 'helm'],
    run: async (scene) => {
      const guide = new Guide(scene);
      await scene.makeNamespace(guide.namespace);
      try {
        return await guide.follow();
      } catch (error) {
        console.error(await guide.helm.kubectl('get undermoon,pods --output wide'));
        throw error;
      } finally {
        await scene.removeNamespace(guide.namespace);
      }
    },
  },
];

class Guide {
  readonly namespace: string;
  readonly helm: Helm;
  readonly #target: Scene['target'];
  readonly #cluster: TestedCluster;
  /** Findings after which the remaining steps can still run. */
  readonly #problems: string[] = [];
  #load: Applications | null = null;

  constructor({ target, namespace }: Scene) {
    this.namespace = `${namespace}-charts`;
    this.helm = new Helm(target, this.namespace);
    this.#target = target;
    this.#cluster = new TestedCluster(target, this.namespace, 'demo', {});
  }

  async follow(): Promise<string> {
    const cluster = this.#cluster;
    const ca = await cluster.issueCertificate('demo-tls');
    await this.#step('install', async () => {
      await this.helm.install('operator', `watchNamespaces={${this.namespace}},${USER}`);
      await this.helm.install('demo', `${DEMO},${EXTERNAL}`);
      await cluster.untilReady(STEP_MS);
    });
    const password = await cluster.readCredential('password');
    await using load = new Applications(cluster, password, ca);
    await load.external.start(this.#target.kubernetes, password, ca);
    this.#load = load;
    await this.#step('helm test', () => this.helm.run('test demo'));
    await this.#deletePods();
    await this.#upgrade();
    await this.#scale();
    await this.#drainNode();
    await this.#loseNode(ca);
    await this.#backUp(ca);
    await this.#reinstall(ca);
    await load.verify(cluster, ca);
    await this.helm.run('uninstall demo --wait');

    const copy = new TestedCluster(this.#target, this.namespace, 'copy', {});
    await this.#step('restore into two chunks', async () => {
      await this.helm.install(
        'copy',
        `cluster.chunkNumber=2,cluster.${USER},${formatArchive('restore')}`,
      );
      await copy.untilReady(STEP_MS);
    });
    const count = await load.verify(copy);
    await this.helm.run('uninstall copy --wait');
    await this.helm.run('uninstall operator');
    assert.deepEqual(this.#problems, []);
    return `${count} writes acknowledged, none lost`;
  }

  /** Each round hands masters to pods that have only just returned. */
  async #deletePods(): Promise<void> {
    for (const names of ['demo-a-0 demo-b-1', 'demo-b-0 demo-a-1', 'demo-a-0 demo-b-1']) {
      await this.#restartStep(`delete ${names}`, async () => {
        const pods = await Promise.all(names.split(' ').map((name) => this.#cluster.pod(name)));
        await this.helm.kubectl(`delete pod ${names}`);
        for (const pod of pods) await this.#cluster.untilReplaced(pod, STEP_MS);
      });
    }
  }

  async #upgrade(): Promise<void> {
    const cluster = this.#cluster;
    await this.#restartStep('helm upgrade to another image', async () => {
      const pods = await cluster.pods('storage');
      await this.helm.install(
        'operator',
        `image.tag=${this.#target.otherImage?.split(':').at(-1)}`,
      );
      for (const pod of pods) await cluster.untilReplaced(pod, STEP_MS);
    });
  }

  async #scale(): Promise<void> {
    for (const count of [4, 3]) {
      await this.#step(
        `scale to ${count} shards`,
        async () => {
          await this.helm.kubectl(`scale undermoon/demo --replicas=${count}`);
          await this.#cluster.untilStatus(
            'the cluster has its new size',
            STEP_MS,
            ({ phase, shards }) => phase === 'Ready' && shards === count,
          );
        },
        { stopsProxies: count === 3 },
      );
    }
  }

  async #drainNode(): Promise<void> {
    await this.#restartStep('drain a node', async () => {
      const pod = await this.#cluster.pod('demo-a-0');
      await this.helm.kubectl(`drain ${pod.node} --delete-emptydir-data --timeout=5m`);
      await this.helm.kubectl(`uncordon ${pod.node}`);
      await this.#cluster.untilReplaced(pod, STEP_MS);
    });
  }

  async #loseNode(ca: string): Promise<void> {
    const { nodeSwitch } = this.#target;
    const cluster = this.#cluster;
    await using broker = await cluster.connectToBroker(ca);
    const { name, node } = await until(
      'the leader is on the node of a master',
      () => this.#findMasterAtLeader(broker),
      { timeoutMs: STEP_MS, intervalMs: 3000 },
    );
    assert(node !== null && nodeSwitch !== null);
    const lost = (await cluster.pods('storage')).filter((pod) => pod.node === node);
    const loseNode = async (): Promise<void> => {
      await nodeSwitch.off(node);
      const expected = `${6 - lost.length}/6`;
      await cluster.untilStatus(
        'the standby operator reports the lost pods',
        STEP_MS,
        ({ phase, readyPods }) => phase === 'Degraded' && readyPods === expected,
      );
      const isRecorded = async (): Promise<boolean> => {
        const { events } = await broker.events({ limit: 1000 });
        const failovers = events.filter(({ kind }) => kind === 'failover');
        const recorded = await cluster.listEvents('Failover');
        return recorded.length === failovers.length && recorded.join().includes(`master ${name}.`);
      };
      await until('each failover has an event', isRecorded, {
        timeoutMs: STEP_MS,
        intervalMs: 500,
      });
    };
    await this.#step("lose the operator's node", loseNode, { isPlanned: false });
    await this.#step('the node returns', async () => {
      await nodeSwitch.on(node);
      await cluster.untilReady(STEP_MS);
    });
  }

  /** Returns a pod with a master on the node of the leading operator. If there is none, it makes another operator lead. */
  async #findMasterAtLeader(broker: BrokerClient): Promise<Pod | false> {
    const holder = await this.helm.kubectl(
      'get lease undermoon-operator -o jsonpath={.spec.holderIdentity}',
    );
    const leader = holder.replace(/-\d+$/, '');
    const node = await this.helm.kubectl(`get pod ${leader} -o jsonpath={.spec.nodeName}`);
    const servers = (await broker.cluster('demo'))?.nodes ?? [];
    const hasMaster = ({ name }: Pod): boolean =>
      servers.some(({ role, address }) => role === 'master' && address.startsWith(`${name}.`));
    const found = (await this.#cluster.pods('storage')).find(
      (pod) => pod.node === node && hasMaster(pod),
    );
    if (found === undefined) await this.helm.kubectl(`delete pod ${leader}`);
    return found ?? false;
  }

  async #backUp(ca: string): Promise<void> {
    await using broker = await this.#cluster.connectToBroker(ca);
    await this.#step('start a backup', async () => {
      await createArchiveClaim(this.#target, this.namespace);
      await createKey(this.#cluster, FIRST.keySecret);
      await this.helm.install('demo', formatArchive('backup'));
      await untilArchived(broker, FIRST.location);
    });
    await this.#load?.[Symbol.asyncDispose]();
    this.#load = null;
    await untilArchived(broker, FIRST.location);
  }

  async #reinstall(ca: string): Promise<void> {
    const since = Date.now();
    await this.#step('reinstall', async () => {
      await this.helm.run('uninstall demo --wait');
      await this.helm.install('demo', `${DEMO},cluster.deletionPolicy=Delete`);
      await this.#cluster.untilReady(STEP_MS);
    });
    await using broker = await this.#cluster.connectToBroker(ca);
    const { events } = await broker.events({ since });
    const losses = events.filter(({ kind }) => kind === 'master-restarted' || kind === 'failover');
    this.#report(losses.map(({ message }) => message));
  }

  /** A step whose replaced pods must resume with a partial sync. */
  async #restartStep(title: string, work: () => Promise<void>): Promise<void> {
    const since = new Date().toISOString();
    await this.#step(
      title,
      async () => {
        await work();
        await this.#cluster.untilReady(STEP_MS);
      },
      { stopsProxies: true },
    );
    const log = await this.helm.kubectl(
      `logs -l app.kubernetes.io/component=storage -c redis-1 --prefix --tail=-1 --since-time=${since}`,
    );
    if (!log.includes('Successful partial')) this.#report([`${title}: no partial sync`]);
    this.#report(log.split('\n').filter((line) => line.includes('Full resync from')));
  }

  async #step(
    title: string,
    work: () => Promise<unknown>,
    { isPlanned = true, stopsProxies = false } = {},
  ) {
    const startedAt = performance.now();
    await work();
    const { errors = [], summary = 'no clients' } = (await this.#load?.settle(stopsProxies)) ?? {};
    console.info(
      `  ${title} (${Math.round((performance.now() - startedAt) / 1000)} s): ${summary}`,
    );
    if (isPlanned) this.#report(errors.slice(0, 5));
  }

  #report(problems: readonly string[]): void {
    for (const problem of problems) console.info(`    ${problem}`);
    this.#problems.push(...problems);
  }
}

function formatArchive(field: 'backup' | 'restore'): string {
  return Object.entries(FIRST)
    .map(([key, value]) => `cluster.${field}.${key}=${value}`)
    .join(',');
}
