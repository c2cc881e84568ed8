// The host failures that a healthy cluster must survive without an operator:
//
// | Failure                      | No replica | 1 replica          | 2 replicas |
// | ---------------------------- | ---------- | ------------------ | ---------- |
// | One host dies                | no         | yes                | yes        |
// | One host degrades, then dies | no         | yes, if it may lag | yes        |
// | Two hosts die                | no         | no                 | yes        |
import { setTimeout as wait } from 'node:timers/promises';
import { type SeededRandom, until } from '@undermoon/testkit';
import type { ChaosCluster, ChaosClusterOptions } from './chaos-cluster.ts';
import type { Clients } from './clients.ts';
import type { DataHost } from './data-host.ts';
import { logEvent } from './enter-lab.ts';

export const DEFAULT_FAILOVER_MAX_LOSS = 30;
/** Generous, because this checks that the cluster recovers, and not how fast. */
const WAIT = { timeoutMs: 60_000, intervalMs: 100 };
/** The first lease that a master misses was requested up to this long before its host degraded. */
const WINDOW_MARGIN_MS = 2000;
/** Covers the detection of the first failure, the promotion and the takeover. */
const GAP_MS_MAX = 3000;

/** Hosts of one shard that die for good. */
export interface HostLoss {
  /** Indexes into the shard's master and replicas. `successor` is the master that is promoted after the first loss. */
  readonly victims: readonly (number | 'successor')[];
  /** The time between two losses. For a successor, it counts from the promotion. */
  readonly gapMs: number;
  /** Whether the hosts also leave the network, so that their peers get no reset. */
  readonly isUnplugged: boolean;
}

/** Plans the loss of one or two hosts of a shard. */
export function planHostLoss(random: SeededRandom, count: number): HostLoss {
  const isUnplugged = random.chance(0.5);
  if (count === 1) return { victims: [random.int(2)], gapMs: 0, isUnplugged };
  const victims = random.pick<HostLoss['victims']>([
    [0, 1],
    [0, 2],
    [1, 0],
    [1, 2],
    [0, 'successor'],
  ]);
  return { victims, gapMs: random.chance(0.4) ? 0 : random.int(GAP_MS_MAX), isUnplugged };
}

export function formatHostLoss({ victims, gapMs, isUnplugged }: HostLoss): string {
  const names = victims.map((victim) =>
    victim === 'successor' ? victim : victim === 0 ? 'master' : `replica ${victim}`,
  );
  return `${isUnplugged ? 'unplug' : 'kill'} ${names.join(gapMs === 0 ? ' and ' : `, ${gapMs} ms later `)}`;
}

/** Loses hosts of the first list's shard in a healthy cluster, and throws unless all lists become writable again. */
export async function loseHosts(
  cluster: ChaosCluster,
  clients: Clients,
  loss: HostLoss,
): Promise<void> {
  const [key] = clients.keys;
  await cluster.untilHealthy(WAIT.timeoutMs);
  const { master, replicas } = await cluster.locate(key);
  const findSuccessor = async (): Promise<DataHost | false> => {
    const current = (await cluster.locate(key)).master;
    return current !== master && current;
  };
  logEvent(`FAULT ${formatHostLoss(loss)}`);
  const losses: Promise<void>[] = [];
  for (const victim of loss.victims) {
    const host =
      victim === 'successor'
        ? await until('a replica is promoted', findSuccessor, WAIT)
        : [master, ...replicas][victim];
    if (host === undefined) throw new Error(`the shard has no replica ${victim}`);
    if (losses.length > 0 && loss.gapMs > 0) await wait(loss.gapMs);
    losses.push(loss.isUnplugged ? cluster.lose(host) : cluster.lose(...host.processes));
  }
  await Promise.all(losses);
  await clients.untilWritable(WAIT.timeoutMs);
}

/** Checks whether a master's host may degrade for this long and then die, without the need for an operator. */
export function isDegradedLossTolerated(options: ChaosClusterOptions, degradedMs: number): boolean {
  const { replicas, durability, failoverMaxLoss = DEFAULT_FAILOVER_MAX_LOSS } = options;
  if (failoverMaxLoss === 0 || replicas < (durability === 'replicated' ? 2 : 1)) return false;
  return (
    durability === 'replicated_strict' || degradedMs + WINDOW_MARGIN_MS < failoverMaxLoss * 1000
  );
}
