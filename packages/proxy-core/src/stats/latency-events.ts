import type { Buffer } from 'node:buffer';
import { elementsOf, textIn } from '../protocol/split-command.ts';

/** The events that the latency monitor watches, in the order in which they are shown. Those of the servers follow. */
const LATENCY_EVENTS = ['command', 'event-loop', 'backend-connect', 'table-swap'] as const;

export type LatencyEventName = (typeof LATENCY_EVENTS)[number];

/** The longest event of one second. */
export interface LatencySample {
  /** In Unix seconds. */
  readonly atSeconds: number;
  readonly ms: number;
}

export interface LatencyEvent {
  /** One of `LatencyEventName`, or what a server calls it. */
  readonly name: string;
  /** The longest of all, even if its sample was dropped. */
  readonly worstMs: number;
  /** The oldest comes first. There is at least one, and at most one for each second. */
  readonly samples: readonly LatencySample[];
}

/** Redis keeps as many. */
const SAMPLES_MAX = 160;

/** Adds a sample. If there is one for the same second, the longer one stays. */
export function noteLatency(
  events: readonly LatencyEvent[],
  name: LatencyEventName,
  sample: LatencySample,
): readonly LatencyEvent[] {
  const last = events.find((event) => event.name === name)?.samples.at(-1);
  if (last?.atSeconds === sample.atSeconds && last.ms >= sample.ms) return events;
  return mergeLatency([...events, { name, worstMs: sample.ms, samples: [sample] }]);
}

/** Removes the events with these names; null: all events. */
export function forgetLatency(
  events: readonly LatencyEvent[],
  names: readonly string[] | null,
): { readonly kept: readonly LatencyEvent[]; readonly forgotten: readonly LatencyEvent[] } {
  const isForgotten = ({ name }: LatencyEvent): boolean => names === null || names.includes(name);
  return {
    kept: events.filter((event) => !isForgotten(event)),
    forgotten: events.filter(isForgotten),
  };
}

/** Joins the events of several event loops and servers, so that each is listed once. */
export function mergeLatency(events: readonly LatencyEvent[]): readonly LatencyEvent[] {
  const names = new Set([...LATENCY_EVENTS, ...events.map(({ name }) => name)]);
  return [...names].flatMap((name) => {
    const same = events.filter((event) => event.name === name);
    if (same.length < 2) return same;
    return [
      {
        name,
        worstMs: Math.max(...same.map(({ worstMs }) => worstMs)),
        samples: longestOfSeconds(same.flatMap(({ samples }) => samples)),
      },
    ];
  });
}

/** Reads the replies of servers to LATENCY LATEST. Errors are left out. */
export function latestOfServers(replies: readonly Buffer[]): readonly LatencyEvent[] {
  return replies.flatMap(elementsOf).flatMap((entry) => {
    const [name, atSeconds, ms, worstMs] = elementsOf(entry);
    if (name === undefined) return [];
    const sample = { atSeconds: numberIn(atSeconds), ms: numberIn(ms) };
    return [
      { name: textIn(name).toString('latin1'), worstMs: numberIn(worstMs), samples: [sample] },
    ];
  });
}

/** Reads the replies of servers to LATENCY HISTORY. */
export function historyOfServers(
  name: string,
  replies: readonly Buffer[],
): readonly LatencyEvent[] {
  return replies.flatMap((reply) => {
    const samples = elementsOf(reply).map((entry) => {
      const [atSeconds, ms] = elementsOf(entry);
      return { atSeconds: numberIn(atSeconds), ms: numberIn(ms) };
    });
    const worstMs = Math.max(...samples.map(({ ms }) => ms));
    return samples.length === 0 ? [] : [{ name, worstMs, samples }];
  });
}

function numberIn(integer: Buffer | undefined): number {
  return Number(integer?.toString('latin1', 1) ?? 0);
}

function longestOfSeconds(samples: readonly LatencySample[]): readonly LatencySample[] {
  const longest = new Map<number, number>();
  for (const { atSeconds, ms } of samples) {
    longest.set(atSeconds, Math.max(ms, longest.get(atSeconds) ?? 0));
  }
  return [...longest]
    .map(([atSeconds, ms]) => ({ atSeconds, ms }))
    .toSorted((a, b) => a.atSeconds - b.atSeconds)
    .slice(-SAMPLES_MAX);
}
