import { argumentIs } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { LONGER_WAIT_FACTOR } from '../../backend/brief-wait.ts';
import { FRESHNESS } from '../../stats/info.ts';
import type { Fields } from '../../stats/proxy-stats.ts';
import { fetchServerFields, KEYS_UNKNOWN } from './info-snapshots.ts';
import { failClient } from '../../request/fail-client.ts';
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
/** What clients request when they connect or check health. */
const HEALTH_CHECKS: ReadonlySet<string> = new Set([
  'DEFAULT',
  'SERVER',
  'PERSISTENCE',
  'REPLICATION',
]);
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

/**
 * Handles INFO, merging in the servers' data where the requested sections need it. No replies may be pending, because the
 * servers are queried on other connections than the client's.
 */
export function handleInfo(client: Client, scanner: RequestScanner, span: Span): void {
  const { context } = client;
  const { admin, servers, options } = context;
  const requested = parseSections(scanner, span.bytes);
  const section = servers.length === 0 ? null : chooseServerSection(client, requested);
  const isCounting =
    options.threads > 1 && (isDefault(requested) || isRequested(requested, 'STATS'));
  if (section === null && !isCounting) {
    admin.handle(client, scanner, span);
    return;
  }
  const frame = Buffer.from(span.bytes.subarray(span.start, span.end));
  const waitMs = options.briefWaitMs * (HEALTH_CHECKS.has(section ?? '') ? 1 : LONGER_WAIT_FACTOR);
  const onFields = ([fields, counts]: [Fields, Fields]): void => {
    if (section === 'KEYSPACE' && lacksServer(fields)) client.replyDeferred(KEYS_UNKNOWN);
    else if (!client.isClosed) admin.handleDeferred(client, frame, [...fields, ...counts]);
  };
  client.deferReply();
  void Promise.all([
    section === null ? [] : fetchServerFields(context, section, waitMs),
    isCounting ? new Promise<Fields>((resolve) => countDistinctTopics(client, resolve)) : [],
  ])
    .then(onFields)
    .catch((error: unknown) => failClient(client, error));
}

function lacksServer(fields: Fields): boolean {
  return fields.some(([name, value]) => name === `${FRESHNESS}.missing_servers` && value !== '0');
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

/** Returns the argument of the INFO that each server gets, or `null` if none is needed. */
function chooseServerSection({ context }: Client, requested: ReadonlySet<string>): string | null {
  if (isDefault(requested) && requested.size <= 1) return DEFAULT;
  const names = SERVER_SECTIONS.filter((name) => isRequested(requested, name));
  if (context.table.isSingleServer && isRequested(requested, 'REPLICATION'))
    names.push('REPLICATION');
  // Redis before 7.0 accepts only one section.
  return names.length > 1 || isDefault(requested) ? 'ALL' : (names[0] ?? null);
}
