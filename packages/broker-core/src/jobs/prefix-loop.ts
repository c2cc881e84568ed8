// Takes the proxies through the phases of a change of the prefix rules. All that it needs to go on is in the metadata, so
// a restarted broker, or a new leader, repeats the current phase.
import type { StoredCluster } from '@undermoon/broker-api';
import {
  type ClusterName,
  formatPrefixChange,
  type NodeAddress,
  type PrefixStep,
  type PrefixStepResult,
} from '@undermoon/cluster-meta';
import { sleep } from '@undermoon/runtime';
import { listShards } from '../core/state/shard.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import type { LoopOptions } from './job-options.ts';

const POLL_MS = 25;
/** How long commands in flight may take. Their clients are disconnected afterwards. */
const DRAIN_MS = 5000;
/** How long the keys wait for a proxy or server that is in the way, before a copy is undone. A failover takes less. */
const OBSTACLE_MS = 30_000;

type Result = PrefixStepResult & { readonly proxy: NodeAddress; readonly hasMasters: boolean };

export class PrefixLoop {
  readonly #options: LoopOptions;
  readonly #running = new Set<ClusterName>();
  /** The masters of each cluster that have settled, and its epoch at the time. */
  readonly #settled = new Map<ClusterName, Pick<PrefixStep, 'epoch' | 'sources'>>();
  #isStopped = false;

  constructor(options: LoopOptions) {
    this.#options = options;
  }

  /** Call it at startup and after every change. */
  wake(): void {
    for (const { name, config } of this.#options.runner.state.clusters.values())
      if (config.prefixChange !== undefined && !this.#running.has(name)) void this.#run(name);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(name: ClusterName): Promise<void> {
    const { runner, clock, logger, isActive } = this.#options;
    this.#running.add(name);
    let [phase, sinceMs, lastReason] = ['', 0, ''];
    for (let delayMs = 0; ; await sleep(clock, delayMs)) {
      const cluster = runner.state.clusters.get(name);
      const change = cluster?.config.prefixChange;
      if (this.#isStopped || cluster === undefined || change === undefined) break;
      delayMs = isActive() ? POLL_MS : 10 * POLL_MS;
      const results = isActive() ? await this.#request(cluster, change.phase) : null;
      const open = results?.filter(({ state }) => state !== 'done');
      const obstacle =
        open?.find(({ state }) => state === 'failed') ??
        open?.find((each) => each.hasMasters && each.reason !== '');
      const isCopying = change.phase === 'copying';
      if (phase !== formatPrefixChange(change) || open === undefined || (isCopying && !obstacle))
        [phase, sinceMs] = [formatPrefixChange(change), clock.monotonicMs()];
      if (open === undefined || this.#isStopped) continue;
      const waitedMs = clock.monotonicMs() - sinceMs;
      const isLate =
        change.phase === 'pausing' ? waitedMs >= DRAIN_MS : isCopying && waitedMs >= OBSTACLE_MS;
      const reason = obstacle ? `proxy ${obstacle.proxy}: ${obstacle.reason}` : '';
      if (waitedMs >= DRAIN_MS && reason !== lastReason && (lastReason = reason) !== '')
        logger.warn({ cluster: name, reason }, 'keys are waiting to move to their new slots');
      if (open.length > 0 && obstacle?.state !== 'failed' && !isLate) continue;
      const command = {
        kind: 'advance-prefixes',
        name,
        epoch: cluster.epoch,
        failure: reason || null,
      } as const;
      // The runner logs a failed save, and the next round tries again.
      await runner.run(command).catch(() => null);
    }
    this.#running.delete(name);
    this.#settled.delete(name);
  }

  /** Sends the step of a phase to the proxies that it concerns. */
  async #request(cluster: StoredCluster, phase: string): Promise<readonly Result[]> {
    if (phase !== 'copying') return this.#send(cluster, phase === 'pausing' ? 'drain' : 'delete');
    if (this.#settled.get(cluster.name)?.epoch !== cluster.epoch) {
      const results = await this.#send(cluster, 'settle');
      if (results.some(({ state }) => state !== 'done')) return results;
      const findSlots = (server: NodeAddress) =>
        cluster.shards.find(({ master }) => master === server)?.slots ?? [];
      const settled = results.flatMap((result) => result.settled);
      const sources = settled.map((each) => ({ ...each, slots: findSlots(each.server) }));
      this.#settled.set(cluster.name, { epoch: cluster.epoch, sources });
    }
    return this.#send(cluster, 'copy', this.#settled.get(cluster.name)?.sources);
  }

  #send(
    cluster: StoredCluster,
    kind: PrefixStep['kind'],
    sources: PrefixStep['sources'] = [],
  ): Promise<Result[]> {
    const { runner, proxyGateway } = this.#options;
    const { state } = runner;
    const shards = listShards(cluster).filter(({ hasSlots }) => hasSlots);
    const others = [...state.proxies.values()]
      .filter(({ proxyAddress }) => !state.failedProxies.has(proxyAddress))
      .filter((proxy) => kind === 'drain' && (proxy.cluster ?? proxy.assignedTo) === cluster.name)
      .map(({ proxyAddress }) => proxyAddress);
    const proxies = new Set([...shards.map(({ masterProxy }) => masterProxy), ...others]);
    const change = formatPrefixChange(cluster.config.prefixChange);
    return mapInBatches([...proxies], async (proxy) => {
      const masters = shards.flatMap((shard) => (shard.masterProxy === proxy ? shard.master : []));
      const step = { change, epoch: cluster.epoch, kind, masters, sources };
      return {
        ...(await proxyGateway.requestPrefixStep(proxy, step)),
        proxy,
        hasMasters: masters.length > 0,
      };
    });
  }
}
