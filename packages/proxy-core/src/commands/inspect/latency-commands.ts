import {
  resetLatency,
  parseLatencyHistory,
  type LatencyEvent,
  parseLatencyLatest,
  mergeLatency,
} from '../../stats/latency-events.ts';
import type { LocalClient } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { queryServersAndLoops } from './query-servers-and-loops.ts';

const LATEST = ['LATENCY', 'LATEST'];

/** Handles LATENCY LATEST, HISTORY and RESET across all event loops and servers. */
export function latencyCommand(client: LocalClient, args: readonly Buffer[]): void {
  const [, subcommand, name = Buffer.alloc(0)] = args;
  switch (String(subcommand).toLowerCase()) {
    case 'history': {
      const servers = [['LATENCY', 'HISTORY', name]];
      queryServersAndLoops(client, { servers, loops: { kind: 'latency' } }, (latency, replies) => {
        const matching = latency.filter((event) => event.name === String(name));
        return history(
          client,
          mergeLatency([...matching, ...parseLatencyHistory(String(name), replies)]),
        );
      });
      break;
    }
    case 'reset':
      reset(client, args.slice(2));
      break;
    default:
      queryServersAndLoops(
        client,
        { servers: [LATEST], loops: { kind: 'latency' } },
        (latency, replies) =>
          latest(client, mergeLatency([...latency, ...parseLatencyLatest(replies)])),
      );
  }
}

/** Reads each server's events before resetting them, so that an event recorded in several places is counted once. */
function reset(client: LocalClient, given: readonly Buffer[]): void {
  const names = given.length === 0 ? null : given.map(String);
  const servers = [LATEST, ['LATENCY', 'RESET', ...given]];
  const loops = { kind: 'latency-reset', names } as const;
  queryServersAndLoops(client, { servers, loops }, (latency, replies) => {
    // Each server has replied to LATEST and then to RESET. Only the former has events.
    const serverEvents = parseLatencyLatest(replies.filter((_, i) => i % servers.length === 0));
    const { forgotten } = resetLatency(mergeLatency([...latency, ...serverEvents]), names);
    return encodeClientReply(client, (writer) => writer.integer(forgotten.length));
  });
}

function latest(client: LocalClient, events: readonly LatencyEvent[]): Buffer {
  return encodeClientReply(client, (writer) => {
    writer.array(events.length);
    for (const { name, worstMs, samples } of events) {
      const last = samples.at(-1) ?? { atSeconds: 0, ms: 0 };
      writer.array(4).bulk(name).integer(last.atSeconds).integer(last.ms).integer(worstMs);
    }
  });
}

function history(client: LocalClient, [event]: readonly LatencyEvent[]): Buffer {
  const samples = event?.samples ?? [];
  return encodeClientReply(client, (writer) => {
    writer.array(samples.length);
    for (const { atSeconds, ms } of samples) writer.array(2).integer(atSeconds).integer(ms);
  });
}
