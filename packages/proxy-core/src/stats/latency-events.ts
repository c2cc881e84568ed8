// The data behind LATENCY: the proxy's own latency spikes, merged with those that its servers report.
import type { Buffer } from 'node:buffer';
import { splitElements, getBulkPayload } from '../protocol/replies.ts';

/** The events that the latency monitor records, in display order. Server events are listed after them. */
const LATENCY_EVENTS = ['command', 'event-loop', 'backend-connect', 'table-swap'] as const;

export type LatencyEventName = (typeof LATENCY_EVENTS)[number];

/** The highest latency within one second. */
export interface LatencySample {
  /** Unix time. */
  readonly atSeconds: number;
  readonly ms: number;
}

export interface LatencyEvent {
  /** A `LatencyEventName`, or the name of a server event. */
  readonly name: string;
  /** The all-time maximum, even if its sample has been dropped. */
  readonly worstMs: number;
  /** Oldest first. Never empty, with at most one sample per second. */
  readonly samples: readonly LatencySample[];
}

/** The same limit as in Redis. */
const SAMPLES_MAX = 160;

/** Adds a sample. Of two samples in the same second, the higher one is kept. */
export function recordLatency(
  events: readonly LatencyEvent[],
  name: LatencyEventName,
  sample: LatencySample,
): readonly LatencyEvent[] {
  const last = events.find((event) => event.name === name)?.samples.at(-1);
  if (last?.atSeconds === sample.atSeconds && last.ms >= sample.ms) return events;
  return mergeLatency([...events, { name, worstMs: sample.ms, samples: [sample] }]);
}

/** Removes the named events, or all events if `names` is `null`. */
export function resetLatency(
  events: readonly LatencyEvent[],
  names: readonly string[] | null,
): { readonly kept: readonly LatencyEvent[]; readonly forgotten: readonly LatencyEvent[] } {
  const isForgotten = ({ name }: LatencyEvent): boolean => names === null || names.includes(name);
  return {
    kept: events.filter((event) => !isForgotten(event)),
    forgotten: events.filter(isForgotten),
  };
}

/** Merges the events of several event loops and servers into one entry per name. */
export function mergeLatency(events: readonly LatencyEvent[]): readonly LatencyEvent[] {
  const names = new Set([...LATENCY_EVENTS, ...events.map(({ name }) => name)]);
  return [...names].flatMap((name) => {
    const same = events.filter((event) => event.name === name);
    if (same.length < 2) return same;
    return [
      {
        name,
        worstMs: Math.max(...same.map(({ worstMs }) => worstMs)),
        samples: keepMaxPerSecond(same.flatMap(({ samples }) => samples)),
      },
    ];
  });
}

/** Parses the servers' replies to LATENCY LATEST, ignoring errors. */
export function parseLatencyLatest(replies: readonly Buffer[]): readonly LatencyEvent[] {
  return replies.flatMap(splitElements).flatMap((entry) => {
    const [name, atSeconds, ms, worstMs] = splitElements(entry);
    if (name === undefined) return [];
    const sample = { atSeconds: parseIntegerReply(atSeconds), ms: parseIntegerReply(ms) };
    return [
      {
        name: getBulkPayload(name).toString('latin1'),
        worstMs: parseIntegerReply(worstMs),
        samples: [sample],
      },
    ];
  });
}

/** Parses the servers' replies to LATENCY HISTORY. */
export function parseLatencyHistory(
  name: string,
  replies: readonly Buffer[],
): readonly LatencyEvent[] {
  return replies.flatMap((reply) => {
    const samples = splitElements(reply).map((entry) => {
      const [atSeconds, ms] = splitElements(entry);
      return { atSeconds: parseIntegerReply(atSeconds), ms: parseIntegerReply(ms) };
    });
    const worstMs = Math.max(...samples.map(({ ms }) => ms));
    return samples.length === 0 ? [] : [{ name, worstMs, samples }];
  });
}

function parseIntegerReply(integer: Buffer | undefined): number {
  return Number(integer?.toString('latin1', 1) ?? 0);
}

function keepMaxPerSecond(samples: readonly LatencySample[]): readonly LatencySample[] {
  const longest = new Map<number, number>();
  for (const { atSeconds, ms } of samples) {
    longest.set(atSeconds, Math.max(ms, longest.get(atSeconds) ?? 0));
  }
  return [...longest]
    .map(([atSeconds, ms]) => ({ atSeconds, ms }))
    .toSorted((a, b) => a.atSeconds - b.atSeconds)
    .slice(-SAMPLES_MAX);
}
