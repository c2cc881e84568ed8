import type { TourStep, WorkloadReport } from '@undermoon/local-cluster/internal';
import type { ClusterEvent } from '@undermoon/admin';
import { unreachable, type Variants } from '@undermoon/runtime';

/** Fields shared by all process exit events. */
interface ExitFields {
  readonly address: string;
  readonly pid: number;
  readonly code: number | null;
  readonly signal: string | null;
}

/** An event of a running cluster. Event and field names are part of the `--json` output. */
export type UpEvent = Variants<UpEvents, 'event'> | ClusterEvent;

interface UpEvents {
  'proxy-exited': ExitFields;
  'redis-exited': ExitFields & { proxy: string };
  'broker-exited': ExitFields;
  /** `left` is the number of coordinators that are still running. */
  'coordinator-exited': ExitFields & { left: number };
  'backup-unhealthy': { message: string };
  'tour-step': { cluster: string; step: TourStep };
  'tour-ended': WorkloadReport;
  stopping: { reason: string };
}

/** Checks whether an event reports a failure. */
export function isErrorEvent(event: UpEvent): boolean {
  if (event.event === 'tour-ended') return event.firstError !== null;
  return /-(?:exited|unreachable|unhealthy)$/.test(event.event);
}

/** Formats an event as one line of text. */
export function formatEvent(event: UpEvent): string {
  switch (event.event) {
    case 'proxy-exited':
      return `proxy ${event.address} ${describeExit(event)}`;
    case 'redis-exited':
      return `Redis server ${event.address} of proxy ${event.proxy} ${describeExit(event)}`;
    case 'broker-exited':
      return `the broker ${event.address} ${describeExit(event)}: clients are still served, but failover and scaling are unavailable, and a master that loses its replica stops serving`;
    case 'coordinator-exited':
      return `coordinator ${event.address} ${describeExit(event)}${describeRemainingCoordinators(event.left)}`;
    case 'broker-unreachable':
      return `the broker is unreachable: ${event.reason}`;
    case 'broker-reachable':
      return 'the broker is reachable again';
    case 'cluster-deleted':
      return `${event.cluster} was deleted; its processes keep running`;
    case 'cluster-created':
      return `${event.cluster} was recreated`;
    case 'cluster-balanced':
    case 'failover':
    case 'proxy-drained':
    case 'proxy-replaced':
    case 'server-added':
    case 'server-removed':
    case 'shard-added':
    case 'shard-removed':
      return event.message;
    case 'cluster-unhealthy': {
      // The most severe comes first, and the others mostly repeat it for other shards or proxies.
      const [first, ...others] = event.problems;
      const rest =
        others.length === 0 ? '' : ` (and ${others.length} more; see "undermoon status")`;
      return `${event.cluster} is unhealthy: ${first}${rest}`;
    }
    case 'cluster-healthy':
      return `${event.cluster} is healthy again after ${(event.afterMs / 1000).toFixed(1)} s`;
    case 'backup-unhealthy':
      return `backup: ${event.message}`;
    case 'tour-step':
      return `tour: ${TOUR_TEXTS[event.step]} while clients write and read`;
    case 'tour-ended':
      return describeTour(event);
    case 'stopping':
      return `stopping (${event.reason})`;
    default:
      return unreachable(event);
  }
}

const TOUR_TEXTS: Readonly<Record<TourStep, string>> = {
  grow: 'adding two shards',
  'lose-host': 'killing a host (a proxy and its Redis servers)',
  shrink: 'removing two shards',
};

function describeTour({ commands, errors, lost, slowestMs, firstError }: WorkloadReport): string {
  const first = firstError === null ? '' : ` (${firstError})`;
  return `tour: clients sent ${commands} commands and saw ${errors} errors and ${lost} lost writes${first}; the slowest command took ${slowestMs} ms`;
}

function describeExit({ pid, code, signal }: ExitFields): string {
  return signal === null
    ? `(pid ${pid}) exited with code ${code}`
    : `(pid ${pid}) was killed by ${signal}`;
}

function describeRemainingCoordinators(left: number): string {
  return left > 0
    ? '; the other coordinator is still running'
    : ': no coordinator is left, so automatic failover is unavailable';
}
