// Runs the events of a plan one at a time, and applies the judges after each.
import { setTimeout as wait } from 'node:timers/promises';
import { AdminError, drainProxy, getStatus, scaleCluster, undrainProxy } from '@undermoon/admin';
import { getErrorMessage, requireDefined } from '@undermoon/runtime';
import { ClusterClient } from '@undermoon/testkit';
import { crashAll } from '../data-host.ts';
import { logEvent, saveLogs } from '../enter-lab.ts';
import { PreloadedKeys } from '../preloaded-keys.ts';
import { CheckError, describeRound, runRound } from '../round.ts';
import { formatSeconds } from '../run-chaos.ts';
import { LabSecurity } from '../security.ts';
import type { Counts } from '../shapes.ts';
import { Application, getListKey, getNameKey, MARKED_SLOTS } from './application.ts';
import {
  getHost,
  type HostReport,
  judgeCalm,
  judgeConvergence,
  judgeIsolation,
  judgeTruth,
  type SentinelChange,
  type Step,
} from './judges.ts';
import {
  FLAPS,
  formatEvent,
  formatPlan,
  type HostEvent,
  type LifeCyclePlan,
  type LifeEvent,
  type ScalingEvent,
} from './plan.ts';
import { Pool } from './pool.ts';

/** Generous, because this checks that the pool settles, and not how fast. */
const SETTLE = { timeoutMs: 90_000, intervalMs: 400 };
const PRELOADED_KEYS = 1000;

/** Runs a plan and prints the results. Must be called inside the lab. Returns whether it passed. */
export async function runLifeCycle(plan: LifeCyclePlan): Promise<boolean> {
  console.info(formatPlan(plan));
  const pool = new Pool(plan, plan.isSecure ? await LabSecurity.create() : undefined);
  const history = new LifeCycle(pool, plan);
  let hasPassed = true;
  const underLoad = async (name: string, inject: () => Promise<void>): Promise<void> => {
    const dial = pool.dialMembers(name);
    await using preloaded = new PreloadedKeys(pool.lab.proxyAddresses, 0, {
      count: PRELOADED_KEYS,
      dial,
    });
    await preloaded.fill(SETTLE.timeoutMs);
    const result = await runRound({
      cluster: pool.lab,
      maxLossMs: 0,
      preloaded,
      dial,
      inject,
      isLight: true,
      recover: (_, clients) => clients.untilWritable(SETTLE.timeoutMs),
    });
    console.info(`${name}: ${describeRound(result)}`);
    hasPassed &&= result.failures.length === 0;
  };
  try {
    await pool.start();
    await history.converge();
    const [first, second] = plan.clusters;
    await underLoad(first.name, () => underLoad(second.name, () => history.run()));
  } catch (error) {
    console.info(`FAILED to start: ${getErrorMessage(error)}\n  logs: ${saveLogs('chaos')}`);
    hasPassed = false;
  }
  console.info(
    `${plan.title} ${hasPassed ? 'passed' : 'failed'} in ${formatSeconds(performance.now())}`,
  );
  return hasPassed;
}

class LifeCycle {
  readonly #pool: Pool;
  readonly #plan: LifeCyclePlan;
  readonly #desired: Map<string, Counts>;
  readonly #applications: Application[] = [];
  /** The last answer of each Sentinel port, by host. */
  #answers = new Map<string, { readonly cluster: string; readonly to: string }>();
  readonly #answerChanges: SentinelChange[] = [];
  /** The violations of calm. They leave the pool intact, so the history continues. */
  readonly #unexplained: string[] = [];
  #replacedHosts = 0;

  constructor(pool: Pool, plan: LifeCyclePlan) {
    this.#pool = pool;
    this.#plan = plan;
    this.#desired = new Map(plan.clusters.map((cluster) => [cluster.name, cluster]));
  }

  /** @throws CheckError for a violation */
  async run(): Promise<void> {
    try {
      for (const name of this.#desired.keys()) await this.#startApplication(name);
      await this.#checkTruth(null);
      this.#pool.takeActivity();
      for (const event of this.#plan.events) await this.#runEvent(event);
    } finally {
      await Promise.all(this.#applications.map((application) => application.stop()));
    }
    if (this.#replacedHosts === 0) throw new Error('no host was replaced');
    for (const application of this.#applications) await this.#checkWrites(application);
    assertNone('calm', this.#unexplained);
  }

  /** Waits for convergence, without helping. */
  converge(): Promise<void> {
    const servers = this.#pool.lab.servers.map(({ address }) => address);
    return settle('convergence', async () =>
      judgeConvergence(await this.#pool.fetchLayout(), servers, this.#desired),
    );
  }

  async #startApplication(name: string): Promise<void> {
    await this.#withClient(name, async (send) => {
      for (const slot of MARKED_SLOTS) {
        await send('SET', getNameKey(slot), name);
        await send('RPUSH', getListKey(name, slot), 'first');
      }
    });
    const application = new Application(
      name,
      this.#pool.listMembers(name),
      this.#pool.getLogin(name),
    );
    this.#applications.push(application);
    await application.subscribe();
  }

  async #runEvent(event: LifeEvent): Promise<void> {
    const pool = this.#pool;
    const [before, startedAt] = [pool.layout, performance.now()];
    logEvent(`EVENT ${formatEvent(event)}, from ${JSON.stringify(before)}`);
    console.info(`  ${formatEvent(event)}`);
    let target: string | null = null;
    if ('count' in event) await this.#scale(event);
    else {
      const shards = before.shards.filter(({ cluster }) => cluster === event.cluster);
      target = getHost(requireDefined(shards[event.shard % shards.length]).master);
      if (event.kind === 'drain') await this.#drain(target);
      else
        for (let left = event.kind === 'flapping' ? FLAPS : 1; left > 0; left--)
          await this.#failHost(target, event);
    }
    await this.converge();
    if (event.kind === 'flapping' && target !== null) await this.#checkDamping(target);
    await this.#restoreMasters(event);
    // Otherwise the wait for its masters would double with each event.
    if (target !== null) await this.#undrain(target);
    await this.#checkTruth(null);
    const clients = this.#applications.flatMap((each) =>
      each.clients.map(({ name, reached }) => ({
        name,
        cluster: each.cluster,
        reached: [...reached],
      })),
    );
    assertNone('isolation', judgeIsolation(pool.layout, clients, await pool.fetchStoredClusters()));
    const sentinelChanges = [
      this.#answerChanges,
      ...this.#applications.map((each) => each.sentinelEvents),
    ].flatMap((changes) => changes.splice(0));
    const step = {
      event,
      target,
      before,
      after: pool.layout,
      activity: pool.takeActivity(),
      sentinelChanges,
    };
    for (const text of judgeCalm(step)) {
      console.info(`    not calm: ${text}`);
      this.#unexplained.push(`${formatEvent(event)}: ${text}`);
    }
    console.info(`    ${formatStep(step)}, ${formatSeconds(performance.now() - startedAt)}`);
  }

  async #scale({ kind, cluster, count }: ScalingEvent): Promise<void> {
    const current = requireDefined(this.#desired.get(cluster));
    try {
      await scaleCluster({ ...this.#pool.lab.admin(), cluster, [kind]: count, detach: true });
      this.#desired.set(cluster, { ...current, [kind]: count });
    } catch (error) {
      // The other cluster may have taken the spare.
      const isShortage = error instanceof AdminError && error.code === 'INSUFFICIENT_SERVERS';
      if (!isShortage || count < current[kind]) throw error;
      console.info(`    refused: ${error.message}`);
    }
  }

  async #drain(target: string): Promise<void> {
    const { lab } = this.#pool;
    const address = this.#pool.getDataHost(target).proxyAddress;
    await drainProxy({ ...lab.admin(2 * SETTLE.timeoutMs), address, waitMs: SETTLE.timeoutMs });
    await this.#checkTruth(null);
    await this.#undrain(target);
  }

  #undrain(target: string): Promise<void> {
    const address = this.#pool.getDataHost(target).proxyAddress;
    return undrainProxy({ ...this.#pool.lab.admin(), address });
  }

  /** Checks that `status` names a flapping host, and then follows its advice. */
  async #checkDamping(target: string): Promise<void> {
    await settle('truth', async () => {
      const { problems } = await getStatus(this.#pool.lab.admin());
      const isNamed = problems.some(
        ({ code, subject }) => code === 'PROXY_FLAPPING' && getHost(subject) === target,
      );
      return isNamed ? [] : [`status does not say that ${target} is flapping`];
    });
    await this.#undrain(target);
  }

  async #failHost(target: string, { kind, isSilent, losesFiles }: HostEvent): Promise<void> {
    const pool = this.#pool;
    const host = pool.getDataHost(target);
    const restart = await (isSilent ? host.powerOff() : crashAll(host.processes));
    if (losesFiles) for (const server of host.servers) server.wipe();
    const isOnTarget = (server: string): boolean => getHost(server) === target;
    await settle('convergence', async () => {
      const { hosts, shards } = await pool.fetchLayout();
      const state = hosts.find((each) => each.host === target)?.state;
      if (kind === 'absence' && state !== 'failed') return [`${target} is not marked as failed`];
      // No shard waits for a host that was replaced, so its next two failures would merge into one.
      if (state === 'ok') return [`${target} is not reported`];
      return shards
        .flatMap(({ master, inSync }) => [master, ...inSync])
        .filter(isOnTarget)
        .map((server) => `${server} is down, but its shard relies on it`);
    });
    if (kind === 'absence') {
      await this.#checkTruth(target);
      if (!pool.layout.shards.some(({ servers }) => servers.some(isOnTarget)))
        this.#replacedHosts++;
    }
    restart();
    await this.converge();
  }

  /** A switchover that was still due would be blamed on the next event, or leave a shard with one copy when it starts. */
  async #restoreMasters(event: LifeEvent): Promise<void> {
    const isRequested = !('awaitsBalance' in event && event.awaitsBalance);
    await settle('convergence', async () => {
      const { shards } = await this.#pool.fetchLayout();
      const displaced = shards.filter(({ master, servers }) => master !== servers[0]);
      if (displaced.length > 0 && isRequested)
        await this.#pool.lab.client.balanceCluster(event.cluster);
      return displaced.map(({ servers }) => `${servers[0]} has not become the master again`);
    });
    await this.converge();
  }

  async #checkTruth(absent: string | null): Promise<void> {
    for (const client of this.#applications.flatMap(({ clients }) => clients)) client.successes = 0;
    // An observation opens dozens of connections, so it is not repeated just to wait for the clients.
    await settle('truth', async () => {
      await this.#pool.fetchLayout();
      return this.#listFailingClients(absent);
    });
    await settle('truth', async () => {
      const observation = await this.#pool.observe(absent);
      const violations = judgeTruth({
        ...observation,
        failingClients: this.#listFailingClients(absent),
      });
      if (violations.length === 0) violations.push(...this.#listUnannounced(observation.hosts));
      if (violations.length === 0) this.#recordAnswers(observation.hosts);
      return violations;
    });
  }

  #listUnannounced(hosts: readonly HostReport[]): string[] {
    return hosts.flatMap(({ host, serves, sentinelAnswer }) => {
      const application = this.#applications.find(({ cluster }) => cluster === serves);
      return sentinelAnswer !== null && application?.isAnnounced(host, sentinelAnswer) === false
        ? `${host}: its Sentinel port names ${sentinelAnswer} without an event`
        : [];
    });
  }

  #recordAnswers(hosts: readonly HostReport[]): void {
    const previous = this.#answers;
    this.#answers = new Map();
    for (const { host, serves: cluster, sentinelAnswer: to } of hosts) {
      if (cluster === null || to === null) continue;
      const last = previous.get(host);
      if (last?.cluster === cluster && last.to !== to)
        this.#answerChanges.push({ cluster, from: last.to, to });
      this.#answers.set(host, { cluster, to });
    }
  }

  #listFailingClients(absent: string | null): string[] {
    return this.#applications.flatMap((application) => {
      const { cluster, firstHosts, clients } = application;
      const usable = firstHosts.filter((host) => host !== absent);
      return clients
        .filter(({ host }) => (host === undefined ? usable.length > 0 : usable.includes(host)))
        .filter((client) => client.successes < MARKED_SLOTS.length)
        .map(
          ({ name, lastError }) => `${name} of ${cluster} is not served; last error: ${lastError}`,
        );
    });
  }

  async #checkWrites({ cluster, written, clients }: Application): Promise<void> {
    await this.#withClient(cluster, async (send) => {
      for (const [key, values] of written) {
        const stored = new Set((await send('LRANGE', key, '0', '-1')) as readonly string[]);
        assertNone(
          'lost-write',
          values.filter((value) => !stored.has(value)).map((value) => `${key} lacks "${value}"`),
        );
      }
    });
    console.info(
      `${cluster}: all ${[...written.values()].flat().length} writes of ${clients.length} stock clients are present`,
    );
  }

  async #withClient(
    cluster: string,
    use: (send: (...args: string[]) => Promise<unknown>) => Promise<void>,
  ): Promise<void> {
    const pool = this.#pool;
    const client = new ClusterClient({
      seeds: pool.listMembers(cluster).map((host) => pool.getDataHost(host).standaloneAddress),
      connect: (address) => pool.lab.dial(address, SETTLE.timeoutMs),
      timeoutMs: SETTLE.timeoutMs,
    });
    try {
      await use((...args) => client.send(args[1] ?? '', args));
    } finally {
      await client.close();
    }
  }
}

/** Repeats a check until it finds no violation, and logs what it is waiting for. */
async function settle(kind: string, check: () => Promise<readonly string[]>): Promise<void> {
  const deadline = performance.now() + SETTLE.timeoutMs;
  for (let logged = ''; ; await wait(SETTLE.intervalMs)) {
    const violations = await check().catch((error: unknown) => [getErrorMessage(error)]);
    if (violations.length === 0 || performance.now() > deadline)
      return assertNone(kind, violations);
    const text = violations.join('; ');
    if (text !== logged) logEvent(`waiting for ${kind}: ${text}`);
    logged = text;
  }
}

function assertNone(kind: string, violations: readonly string[]): void {
  if (violations.length > 0) throw new CheckError(kind, violations.join('\n    '));
}

function formatStep({ target, activity, sentinelChanges }: Step): string {
  const [promotions, fullSyncs] = (['promotions', 'fullSyncs'] as const).map((name) =>
    [...activity.values()].reduce((sum, each) => sum + each[name], 0),
  );
  return `${target === null ? '' : `${target}: `}${promotions} promotions, ${fullSyncs} full syncs, ${sentinelChanges.length} Sentinel changes`;
}
