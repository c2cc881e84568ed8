// One kind of fault, repeated on healthy clusters. Besides the checks of `runRound`, no operator may be needed.
import assert from 'node:assert/strict';
import { availableParallelism, loadavg } from 'node:os';
import { setTimeout as wait } from 'node:timers/promises';
import { deriveDeadlines } from '@undermoon/cluster-meta';
import { seededRandom } from '@undermoon/testkit';
import type { ChaosCluster } from './chaos-cluster.ts';
import type { Clients } from './clients.ts';
import { DEGRADATIONS, degradeHost, planDegradation } from './degrade.ts';
import { drainWithExpiringKeys } from './expiring-keys.ts';
import { SHORT_TIMEOUTS } from './fault-plan.ts';
import {
  formatHostLoss,
  isDegradedLossTolerated,
  loseHosts,
  planHostLoss,
} from './host-failures.ts';
import { Network } from './network.ts';
import { describeRound, measureOutageMs, type RoundOptions, type RoundResult } from './round.ts';
import { type ChaosOptions, formatSeconds, runOnNewCluster, summarize } from './run-chaos.ts';
import { createChunks, formatShape, type Shape } from './shapes.ts';

const HEALTHY_MS = 60_000;
const DEGRADED_MS_MIN = 1000;
const DEGRADED_MS_MAX = 10_000;
const PAUSE_MS_MAX = 1500;
/** For this long, a master is more patient with a replica that has replied slowly, as happens while a cluster starts. */
const SETTLE_MS = deriveDeadlines(SHORT_TIMEOUTS.failureTimeoutMs).serverBusyMs;
/** Longer than a lease, so that it includes the pause of a master that has lost a replica. */
const OBSERVE_MS = 2000;
/** One list for each of three shards. */
const CLIENTS = { slots: [2000, 8000, 14_000], writePauseMs: 25, retryPauseMs: 300 } as const;
/** These retry at once, so that they add little to a pause. */
const TIMING_CLIENTS = { ...CLIENTS, readPauseMs: null, retryPauseMs: 0 };

/** One round. */
interface Trial extends Pick<RoundOptions, 'clients'> {
  readonly type: string;
  readonly details?: string;
  /** Default: `true`. Otherwise an operator may be needed. */
  readonly isTolerated?: boolean;
  /** @returns The write pause in ms, if it is not the outage after this call. */
  inject(cluster: ChaosCluster, clients: Clients): Promise<number | void>;
}

/** The runs by their flag. Each must be called inside the lab, prints its results, and returns whether it passed. */
export const REPEATED_FAULTS = {
  'kill-one': runHostKills,
  'kill-two': runDoubleLosses,
  degrade: runDegradedLosses,
  drain: runDrains,
};

/** Kills the processes of a master's host, and measures how long writes pause. */
function runHostKills(rounds: number, options: ChaosOptions): Promise<boolean> {
  return repeat(
    rounds,
    options,
    chooseShape(options, 1),
    () => ({
      type: 'kill master',
      clients: TIMING_CLIENTS,
      async inject(cluster, clients) {
        await cluster.untilHealthy(HEALTHY_MS);
        await wait(SETTLE_MS);
        const { master } = await cluster.locate(clients.keys[0]);
        const since = performance.now();
        await cluster.lose(...master.processes);
        await wait(OBSERVE_MS);
        await clients.untilWritable(HEALTHY_MS);
        return measureOutageMs(clients, since);
      },
    }),
    PAUSE_MS_MAX,
  );
}

function runDoubleLosses(rounds: number, options: ChaosOptions): Promise<boolean> {
  const shape = chooseShape(options, 2);
  assert(shape.replicas === 2, 'only a cluster with two replicas survives the loss of two hosts');
  return repeat(rounds, options, shape, (seed) => {
    const loss = planHostLoss(seededRandom(seed), 2);
    const isTogether = loss.gapMs === 0 && !loss.victims.includes('successor');
    return {
      type: isTogether ? 'together' : 'in turn',
      details: formatHostLoss(loss),
      async inject(cluster, clients) {
        const since = performance.now();
        await loseHosts(cluster, clients, loss);
        return measureOutageMs(clients, since);
      },
    };
  });
}

/** Degrades a master's host for 1 to 10 s, and then loses it for good. */
function runDegradedLosses(rounds: number, options: ChaosOptions): Promise<boolean> {
  const shape = chooseShape(options, 1);
  return repeat(rounds, options, shape, (seed) => {
    const random = seededRandom(seed);
    const type = DEGRADATIONS[seed % DEGRADATIONS.length] ?? 'packet-loss';
    const durationMs = DEGRADED_MS_MIN + random.int(DEGRADED_MS_MAX - DEGRADED_MS_MIN);
    return {
      type,
      details: `for ${formatSeconds(durationMs)}`,
      isTolerated: isDegradedLossTolerated({ ...options, ...shape }, durationMs),
      async inject(cluster, { keys }) {
        await cluster.untilHealthy(HEALTHY_MS);
        const { master } = await cluster.locate(keys[0]);
        const heal = degradeHost(cluster.network, master, type, planDegradation(random));
        await wait(durationMs);
        await cluster.lose(master);
        heal();
      },
    };
  });
}

function runDrains(drains: number, options: ChaosOptions): Promise<boolean> {
  // Nothing fails here, so shorter timeouts would save no time.
  const shape = { ...chooseShape(options, 0), timeouts: undefined };
  return repeat(1, options, shape, () => ({
    type: 'series of drains',
    async inject(cluster, clients) {
      const since = performance.now();
      await drainWithExpiringKeys(cluster, clients, drains);
      return measureOutageMs(clients, since);
    },
  }));
}

/** Defaults to three shards with two replicas, on the fewest hosts that can replace those that are lost. */
function chooseShape({ flags }: ChaosOptions, losses: number): Shape {
  if (flags.chunks !== undefined) return createChunks(flags.chunks, losses);
  const { shards = 3, replicas = 2, servers = shards } = flags;
  const hostsMin = Math.max(replicas + 1, Math.ceil((shards * (replicas + 1)) / servers));
  const hosts = Array.from({ length: hostsMin + losses }, () => servers);
  return { layout: 'shards', shards, replicas, hosts };
}

async function repeat(
  rounds: number,
  options: ChaosOptions,
  shape: Shape,
  plan: (seed: number) => Trial,
  pauseMsMax = Infinity,
): Promise<boolean> {
  const network = new Network();
  const types: string[] = [];
  const results: RoundResult[] = [];
  const pauses: number[] = [];
  let hasPassed = true;
  console.info(formatShape(shape));
  for (let seed = options.seed; results.length < rounds; seed += 1) {
    const trial = plan(seed);
    let pauseMs: number | undefined;
    const result = await runOnNewCluster(network, { ...options, ...shape }, seed, {
      clients: trial.clients ?? CLIENTS,
      isTolerated: trial.isTolerated ?? true,
      async inject(cluster, clients) {
        pauseMs = (await trial.inject(cluster, clients)) ?? undefined;
        if ((pauseMs ?? 0) > pauseMsMax)
          throw new Error(`writes paused for more than ${pauseMsMax} ms`);
      },
    });
    pauseMs ??= result.outageMs;
    types.push(trial.type);
    results.push(result);
    pauses.push(pauseMs);
    const fault = [trial.type, trial.details ?? []].flat().join(', ');
    const load = `load ${loadavg()[0]?.toFixed(1)} on ${availableParallelism()} cores`;
    console.info(
      `seed ${seed}, ${fault}: pause ${formatSeconds(pauseMs)} (${load}), ${describeRound(result)}`,
    );
    hasPassed &&= result.failures.length === 0;
    if (options.bail && !hasPassed) break;
  }
  pauses.sort((a, b) => a - b);
  const [median, longest] = [Math.floor(pauses.length / 2), -1].map((at) =>
    formatSeconds(pauses.at(at) ?? NaN),
  );
  console.info(`\n${summarize(options, types, results)}`);
  console.info(`write pause: median ${median}, maximum ${longest}`);
  return hasPassed;
}
