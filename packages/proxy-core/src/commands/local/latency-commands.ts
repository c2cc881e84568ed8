import {
  forgetLatency,
  historyOfServers,
  type LatencyEvent,
  latestOfServers,
  mergeLatency,
} from '../../stats/latency-events.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { written } from '../../request/encode-reply.ts';
import { askEverybody } from '../fan-out/ask-everybody.ts';

const LATEST = ['LATENCY', 'LATEST'];

/** LATENCY LATEST, HISTORY and RESET, for all event loops and for the servers. */
export function latencyCommand(client: AnsweredClient, args: readonly Buffer[]): void {
  const [, subcommand, name = Buffer.alloc(0)] = args;
  switch (String(subcommand).toLowerCase()) {
    case 'history': {
      const servers = [['LATENCY', 'HISTORY', name]];
      askEverybody(client, { servers, loops: { kind: 'latency' } }, ({ latency }, replies) => {
        const wanted = latency.filter((event) => event.name === String(name));
        return history(
          client,
          mergeLatency([...wanted, ...historyOfServers(String(name), replies)]),
        );
      });
      break;
    }
    case 'reset':
      reset(client, args.slice(2));
      break;
    default:
      askEverybody(
        client,
        { servers: [LATEST], loops: { kind: 'latency' } },
        ({ latency }, replies) =>
          latest(client, mergeLatency([...latency, ...latestOfServers(replies)])),
      );
  }
}

/** Each server is first asked what it is about to forget, so that an event that several have counts once. */
function reset(client: AnsweredClient, given: readonly Buffer[]): void {
  const names = given.length === 0 ? null : given.map(String);
  const servers = [LATEST, ['LATENCY', 'RESET', ...given]];
  const loops = { kind: 'latency-reset', names } as const;
  askEverybody(client, { servers, loops }, ({ latency }, replies) => {
    const theirs = latestOfServers(replies.filter((_, i) => i % servers.length === 0));
    const { forgotten } = forgetLatency(mergeLatency([...latency, ...theirs]), names);
    return written(client, (writer) => writer.integer(forgotten.length));
  });
}

function latest(client: AnsweredClient, events: readonly LatencyEvent[]): Buffer {
  return written(client, (writer) => {
    writer.array(events.length);
    for (const { name, worstMs, samples } of events) {
      const last = samples.at(-1) ?? { atSeconds: 0, ms: 0 };
      writer.array(4).bulk(name).integer(last.atSeconds).integer(last.ms).integer(worstMs);
    }
  });
}

function history(client: AnsweredClient, [event]: readonly LatencyEvent[]): Buffer {
  const samples = event?.samples ?? [];
  return written(client, (writer) => {
    writer.array(samples.length);
    for (const { atSeconds, ms } of samples) writer.array(2).integer(atSeconds).integer(ms);
  });
}
