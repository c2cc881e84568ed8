import { argumentIs } from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import type { Fields } from '../../stats/info.ts';
import { mergeInfo } from './server-info.ts';
import { FanOutCall, type PartConnections } from './fan-out-call.ts';
import type { Client, Span } from '../../request/proxy-context.ts';

/** The sections that only the servers know. */
const OF_SERVERS: readonly string[] = [
  'KEYSPACE',
  'MEMORY',
  'PERSISTENCE',
  'STATS',
  'SERVER',
  'COMMANDSTATS',
  'ERRORSTATS',
  'LATENCYSTATS',
];
const ALL = encodeCommand(['INFO', 'all']);
const USUAL = encodeCommand(['INFO']);
/** INFO without sections is how clients of a cluster see whether a node is alive, so it hardly waits for servers. */
const USUAL_WAIT_MS = 500;
/** Words that stand for all sections. */
const WHOLE: readonly string[] = ['ALL', 'EVERYTHING'];
/** This word means the same as no section at all. */
const DEFAULT = 'DEFAULT';

/** Figures that would be wrong if those of all event loops were added up. */
const COUNTED_ONCE = [
  { name: 'pubsub_channels', of: 'channel' },
  { name: 'pubsub_patterns', of: 'pattern' },
  { name: 'pubsubshard_channels', of: 'shard' },
] as const;
const NAMES: readonly string[] = [...OF_SERVERS, ...WHOLE, DEFAULT];

/** INFO. The proxy adds what its servers say where that is asked for. */
export function takeInfo(client: Client, scanner: RequestScanner, span: Span): void {
  const { admin, servers, options } = client.context;
  const asked = sectionsOf(scanner, span.bytes);
  const command = questionOf(client, asked);
  const isCounting = options.threads > 1 && (isDefault(asked) || isAsked(asked, 'STATS'));
  if ((servers.length === 0 || command === null) && !isCounting) {
    admin.take(client, scanner, span);
    return;
  }
  const frame = Buffer.from(span.bytes.subarray(span.start, span.end));
  const parts = command === null ? [] : servers.map((_, target) => ({ target, command, keys: [] }));
  const isPatient = client.context.isPlain || !isDefault(asked);
  const callOf = (counts: Fields): FanOutCall => {
    const answer = (replies: readonly Buffer[]): void =>
      admin.answerDeferred(client, frame, [...mergeInfo(replies), ...counts]);
    const isInTime = isPatient ? always : shortWait(client, () => answer([]));
    const finish = {
      atOnce: () => {
        if (isInTime()) admin.take(client, scanner, span);
      },
      later: (replies: readonly Buffer[]) => {
        if (isInTime()) answer(replies);
      },
    };
    return new FanOutCall(client, parts, finish, isPatient ? null : controlOf(client));
  };
  if (!isCounting) callOf([]).start();
  else {
    client.deferReply();
    countOnce(client, (counts) => {
      if (!client.isClosed) callOf(counts).start(true);
    });
  }
}

/** A question that nobody waits for any more must not take the place of a client's command at a silent server. */
function controlOf({ context }: Client): PartConnections {
  return context.servers.map(({ address }) => context.dedicated.control(address));
}

/** Calls `onLate` if the wait is not ended in time. The result ends it; false: `onLate` was called. */
function shortWait({ context }: Client, onLate: () => void): () => boolean {
  let isLate = false;
  const cancel = context.clock.after(USUAL_WAIT_MS, () => {
    isLate = true;
    onLate();
  });
  return () => {
    cancel();
    return !isLate;
  };
}

function always(): boolean {
  return true;
}

/** What clients subscribed to, with each channel counted once even if clients of several event loops want it. */
function countOnce({ context }: Client, take: (counts: Fields) => void): void {
  const counts: (readonly [string, number])[] = [];
  for (const { name, of } of COUNTED_ONCE) {
    context.loops.ask(
      { kind: 'topics', of, pattern: null, port: context.ownPort },
      ({ topics }) => {
        counts.push([name, topics.length]);
        if (counts.length === COUNTED_ONCE.length) take(counts);
      },
    );
  }
}

/** The sections that are asked for; empty: no section was named. */
function sectionsOf(scanner: RequestScanner, bytes: Buffer): ReadonlySet<string> {
  const asked = new Set<string>();
  for (let i = 1; i < scanner.argc; i++) {
    const name = NAMES.find((known) => argumentIs(known, bytes, scanner, i));
    asked.add(name ?? '');
  }
  return asked;
}

function isDefault(asked: ReadonlySet<string>): boolean {
  return asked.size === 0 || asked.has(DEFAULT);
}

function isAsked(asked: ReadonlySet<string>, name: string): boolean {
  return asked.has(name) || WHOLE.some((whole) => asked.has(whole));
}

/** The question for each server; null: none. */
function questionOf({ context }: Client, asked: ReadonlySet<string>): Buffer | null {
  if (isDefault(asked)) return context.isPlain ? ALL : USUAL;
  const names = OF_SERVERS.filter((name) => isAsked(asked, name));
  const [only] = names;
  if (only === undefined) return null;
  // Servers before version 7 accept only one section.
  return names.length === 1 ? encodeCommand(['INFO', only]) : ALL;
}
