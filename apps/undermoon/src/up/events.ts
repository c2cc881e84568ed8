import type { TourStep, WorkloadReport } from '@undermoon/local-cluster';
import type { ClusterEvent } from '@undermoon/admin';
import { unreachable, type Variants } from '@undermoon/runtime';

/** How a process ended. */
interface ExitFields {
  readonly address: string;
  readonly pid: number;
  readonly code: number | null;
  readonly signal: string | null;
}

/** What happens to a running cluster. The names of events and members are part of the `--json` output. */
export type UpEvent = Variants<UpEvents, 'event'> | ClusterEvent;

interface UpEvents {
  'proxy-exited': ExitFields;
  'redis-exited': ExitFields & { proxy: string };
  'broker-exited': ExitFields;
  /** `left` counts the coordinators that still run. */
  'coordinator-exited': ExitFields & { left: number };
  'tour-step': { cluster: string; step: TourStep };
  'tour-ended': WorkloadReport;
  stopping: { reason: string };
}

/** Whether an event tells of something that went wrong. */
export function isErrorEvent(event: UpEvent): boolean {
  if (event.event === 'tour-ended') return event.firstError !== null;
  return /-(?:exited|unreachable|unhealthy)$/.test(event.event);
}

/** An event in a sentence. */
export function formatEvent(event: UpEvent): string {
  switch (event.event) {
    case 'proxy-exited':
      return `proxy ${event.address} ${describeExit(event)}`;
    case 'redis-exited':
      return `Redis server ${event.address} of proxy ${event.proxy} ${describeExit(event)}`;
    case 'broker-exited':
      return `the broker ${event.address} ${describeExit(event)}: clients go on, but there is no failover and no change`;
    case 'coordinator-exited':
      return `coordinator ${event.address} ${describeExit(event)}${describeRemainingCoordinators(event.left)}`;
    case 'broker-unreachable':
      return `the broker does not answer: ${event.reason}`;
    case 'broker-reachable':
      return 'the broker answers again';
    case 'cluster-deleted':
      return `${event.cluster} was deleted; its processes go on`;
    case 'cluster-created':
      return `${event.cluster} was created again`;
    case 'epoch-changed':
      return `metadata of ${event.cluster}: epoch ${event.previous} -> ${event.epoch}`;
    case 'failover':
      return `failover in ${event.cluster}: slots of proxy ${event.failed} went to ${event.promoted.join(', ')}`;
    case 'proxy-replaced':
      return `proxy ${event.added} takes the place of ${event.removed} in ${event.cluster}`;
    case 'cluster-unhealthy':
      return `${event.cluster} is not whole: ${event.problems.join('; ')}`;
    case 'cluster-healthy':
      return `${event.cluster} is whole again after ${(event.afterMs / 1000).toFixed(1)} s`;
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
  grow: 'the cluster gets twice as many nodes',
  'lose-host': 'a host is lost, with a proxy and two Redis servers,',
  shrink: 'the cluster gives the new nodes back',
};

function describeTour({ commands, errors, lost, slowestMs, firstError }: WorkloadReport): string {
  const first = firstError === null ? '' : ` (${firstError})`;
  return `tour: clients sent ${commands} commands and saw ${errors} errors and ${lost} lost writes${first}; the slowest took ${slowestMs} ms`;
}

function describeExit({ pid, code, signal }: ExitFields): string {
  return signal === null
    ? `(pid ${pid}) ended with exit code ${code}`
    : `(pid ${pid}) was ended by ${signal}`;
}

function describeRemainingCoordinators(left: number): string {
  return left > 0 ? '; the other one goes on' : ': none is left, so there is no failover';
}
