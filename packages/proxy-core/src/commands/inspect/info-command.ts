import { argumentIs } from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import type { FanOutPart } from '../../protocol/split-command.ts';
import type { Fields } from '../../stats/info.ts';
import { toClientInfo } from './keyspace-info.ts';
import { mergeInfo } from './server-info.ts';
import { FanOutCall, type PartConnections } from '../fan-out/fan-out-call.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';

/** Sections that need data from the servers. */
const SERVER_SECTIONS: readonly string[] = [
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
const DEFAULT_INFO = encodeCommand(['INFO']);
/** Cluster clients use a bare INFO as a health check, so it waits only this long for the servers. */
const DEFAULT_INFO_TIMEOUT_MS = 500;
/** Arguments that select all sections. */
const ALL_SECTIONS: readonly string[] = ['ALL', 'EVERYTHING'];
/** Equivalent to passing no section. */
const DEFAULT = 'DEFAULT';

/** Counts of distinct names, which cannot be summed across event loops. */
const DISTINCT_COUNTS = [
  { name: 'pubsub_channels', of: 'channel' },
  { name: 'pubsub_patterns', of: 'pattern' },
  { name: 'pubsubshard_channels', of: 'shard' },
] as const;
const NAMES: readonly string[] = [...SERVER_SECTIONS, 'REPLICATION', ...ALL_SECTIONS, DEFAULT];

/** Handles INFO, merging in the servers' data where the requested sections need it. */
export function handleInfo(client: Client, scanner: RequestScanner, span: Span): void {
  const { admin, servers, options } = client.context;
  const requested = parseSections(scanner, span.bytes);
  const command = buildServerCommand(client, requested);
  const isCounting =
    options.threads > 1 && (isDefault(requested) || isRequested(requested, 'STATS'));
  if ((servers.length === 0 || command === null) && !isCounting) {
    admin.handle(client, scanner, span);
    return;
  }
  const frame = Buffer.from(span.bytes.subarray(span.start, span.end));
  const parts = command === null ? [] : servers.map((_, target) => ({ target, command }));
  const merge = (replies: readonly Buffer[]): ReturnType<typeof mergeInfo> =>
    mergeInfo(replies.map((reply, target) => toClientInfo(client.context, target, reply)));
  const waitsForServers = client.context.isStandalone || !isDefault(requested);
  const createCall = (counts: Fields): FanOutCall => {
    const sendReply = (replies: readonly Buffer[]): void =>
      admin.handleDeferred(client, frame, [...merge(replies), ...counts]);
    const isInTime = waitsForServers ? always : startTimeout(client, () => sendReply([]));
    const finish = {
      atOnce: () => {
        if (isInTime()) admin.handle(client, scanner, span);
      },
      later: (replies: readonly Buffer[]) => {
        if (isInTime()) sendReply(replies);
      },
    };
    return new FanOutCall(
      client,
      parts,
      finish,
      waitsForServers ? null : getControlConnections(client, parts),
    );
  };
  if (!isCounting) createCall([]).start();
  else {
    client.deferReply();
    countDistinctTopics(client, (counts) => {
      if (!client.isClosed) createCall(counts).start(true);
    });
  }
}

/**
 * Returns the control connections, so that an abandoned INFO does not queue ahead of client commands on an
 * unresponsive server.
 */
function getControlConnections({ context }: Client, parts: readonly FanOutPart[]): PartConnections {
  const connections = context.servers.map(({ address }) => context.dedicated.control(address));
  return parts.map(({ target }) => connections[target] ?? null);
}

/**
 * Starts a timer that calls `onLate`. The returned function cancels it, and returns `false` if it has already
 * fired.
 */
function startTimeout({ context }: Client, onLate: () => void): () => boolean {
  let isLate = false;
  const cancel = context.clock.after(DEFAULT_INFO_TIMEOUT_MS, () => {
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

/** Counts the distinct channels and patterns across all event loops. */
function countDistinctTopics({ context }: Client, callback: (counts: Fields) => void): void {
  const counts: (readonly [string, number])[] = [];
  for (const { name, of } of DISTINCT_COUNTS) {
    context.loops.query({ kind: 'topics', of, pattern: null, port: context.ownPort }, (topics) => {
      counts.push([name, topics.length]);
      if (counts.length === DISTINCT_COUNTS.length) callback(counts);
    });
  }
}

/** Returns the requested sections. The set is empty for a bare INFO. */
function parseSections(scanner: RequestScanner, bytes: Buffer): ReadonlySet<string> {
  const requested = new Set<string>();
  for (let i = 1; i < scanner.argc; i++) {
    const name = NAMES.find((section) => argumentIs(section, bytes, scanner, i));
    requested.add(name ?? '');
  }
  return requested;
}

function isDefault(requested: ReadonlySet<string>): boolean {
  return requested.size === 0 || requested.has(DEFAULT);
}

function isRequested(requested: ReadonlySet<string>, name: string): boolean {
  return requested.has(name) || ALL_SECTIONS.some((alias) => requested.has(alias));
}

/** Returns the INFO command to send to each server, or `null` if none is needed. */
function buildServerCommand({ context }: Client, requested: ReadonlySet<string>): Buffer | null {
  if (isDefault(requested)) return context.isStandalone ? ALL : DEFAULT_INFO;
  const names = SERVER_SECTIONS.filter((name) => isRequested(requested, name));
  if (context.table.isSingleServer && isRequested(requested, 'REPLICATION'))
    names.push('REPLICATION');
  const [only] = names;
  if (only === undefined) return null;
  // Redis before 7.0 accepts only one section.
  return names.length === 1 ? encodeCommand(['INFO', only]) : ALL;
}
