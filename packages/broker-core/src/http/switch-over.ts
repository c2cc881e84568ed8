// Drains and balances move one master at a time. Simultaneous switchovers share the event loops of the same few proxies,
// so each would pause its clients for as long as all of them take. No plan is stored: a repeated request moves the rest.

import { SWITCHOVERS_MS_MAX } from '@undermoon/broker-api/internal';
import {
  type ClusterName,
  DEFAULT_FAILURE_TIMEOUT_MS,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { sleep } from '@undermoon/runtime';
import type { StoreCommand, StoreError } from '../core/state/command.ts';
import type { ProxyStatus } from '../core/state/proxy-status.ts';
import { isPromoting } from '../core/state/shard-record.ts';
import { listShards } from '../core/state/shard.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import { EMPTY, type RouteContext, type Success } from './route-definition.ts';

/** A switchover that takes longer has stalled. The remaining masters then move together. */
const STEP_MS_MAX = DEFAULT_FAILURE_TIMEOUT_MS;
/** Time for the proxies to get the new master's report, so that this push does not prolong the next pause. */
const PUSH_MS = 150;
const POLL_MS = 10;
const RETRY_MS = 500;

interface Switchovers {
  readonly cluster: ClusterName | null;
  /** Lists the proxies of the possible successors. There are none once all masters have moved. */
  readonly listProxies: () => readonly NodeAddress[];
  /** Once a master has moved, a replica that falls behind gets time to catch up. On a busy host, that happens briefly. */
  readonly waitsForReplicas?: boolean;
  readonly createCommand: (step: {
    statuses: readonly ProxyStatus[];
    isStepwise: boolean;
  }) => StoreCommand;
}

/** Repeats a command until it has promoted the last replica, or fails. Requests for one cluster take turns. */
export function switchOver(
  context: RouteContext,
  switchovers: Switchovers,
): Promise<Success<undefined> | StoreError> {
  const deadline = context.options.clock.monotonicMs() + SWITCHOVERS_MS_MAX;
  return takeTurn(context, switchovers.cluster, () => runSteps(context, switchovers, deadline));
}

/** Runs a request once no other is moving the masters of this cluster. */
export async function takeTurn<T>(
  { switchingClusters, options }: RouteContext,
  cluster: ClusterName | null,
  run: () => Promise<T>,
): Promise<T> {
  if (cluster === null) return run();
  while (switchingClusters.has(cluster)) await sleep(options.clock, POLL_MS);
  switchingClusters.add(cluster);
  return run().finally(() => switchingClusters.delete(cluster));
}

async function runSteps(
  context: RouteContext,
  { cluster, listProxies, waitsForReplicas = false, createCommand }: Switchovers,
  deadline: number,
): Promise<Success<undefined> | StoreError> {
  const { runner, origin, reporters, options } = context;
  const listOwnShards = () => {
    const stored = cluster && runner.state.clusters.get(cluster);
    return stored ? listShards(stored) : [];
  };
  let stepDeadline = -Infinity;
  const hasTime = (untilMs: number): boolean =>
    options.clock.monotonicMs() < Math.min(deadline, untilMs) && !context.isStopping();
  // Without a coordinator, no successor would report.
  for (let isStepwise = reporters.listActive().length > 0; ;) {
    const statuses = await collectStatuses(listProxies(), options.proxyGateway.fetchStatus);
    const masters = new Set(listOwnShards().map(({ master }) => master));
    const listMoved = () => listOwnShards().filter(({ master }) => !masters.has(master));
    const { outcome } = await runner.run(createCommand({ statuses, isStepwise }), origin);
    if (!outcome.ok) {
      const mayCatchUp = waitsForReplicas && outcome.code === 'PROXY_NOT_SYNC';
      if (!mayCatchUp || !hasTime(stepDeadline + STEP_MS_MAX)) return outcome;
      await sleep(options.clock, RETRY_MS);
      continue;
    }
    if (!isStepwise || listMoved().length === 0 || listProxies().length === 0) return EMPTY;
    stepDeadline = options.clock.monotonicMs() + STEP_MS_MAX;
    while (hasTime(stepDeadline) && listMoved().some(isPromoting))
      await sleep(options.clock, POLL_MS);
    isStepwise = hasTime(stepDeadline);
    if (isStepwise) await sleep(options.clock, PUSH_MS);
  }
}
