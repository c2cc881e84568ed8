// INFO and ROLE. This file collects the fields of the servers and of other event loops. The admin handler then adds the
// proxy's own fields and formats the reply.
import { encodeCommand, type RespWriter } from '@undermoon/resp';
import { LONGER_WAIT_FACTOR } from '../../backend/brief-wait.ts';
import { FRESHNESS } from '../../stats/info.ts';
import type { Fields } from '../../stats/proxy-stats.ts';
import { fetchServerFields, KEYS_UNKNOWN } from './info-snapshots.ts';
import { failClient } from '../../request/fail-client.ts';
import type { LocalClient } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { isInCluster } from '../../request/routes.ts';
import { isPeerProxy } from '../../forwarding/escaped-errors.ts';
import { mergeShards, withClientReplication, writeRole } from './replication-info.ts';
import { formatTenantInfo } from './tenant-info.ts';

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
/** The sections that clients request when they connect or check health. These wait less long for a slow server. */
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
 * Handles INFO, merging in the servers' data where the requested sections need it. No replies may be pending, because
 * the servers are queried on other connections than the client's.
 */
export function handleInfo(client: LocalClient, args: readonly Buffer[]): void {
  const { context, session } = client;
  const { admin, options } = context;
  // A tenant gets no statistics: they would reveal the activity of others.
  if (session.tenant !== null) return handleTenantInfo(client, args);
  const requested = parseSections(args);
  const isStandalone = !isInCluster(client);
  const section =
    context.servers.length > 0 || isStandalone ? chooseServerSection(client, requested) : null;
  // The Stats section has the `DISTINCT_COUNTS`, which need a query if there are other event loops.
  const isCounting =
    options.threads > 1 && (isDefault(requested) || isRequested(requested, 'STATS'));
  if (section === null && !isCounting) return admin.handleArgs(client, args);
  const frame = encodeCommand(args);
  const waitMs = options.briefWaitMs * (HEALTH_CHECKS.has(section ?? '') ? 1 : LONGER_WAIT_FACTOR);
  // Many clients send a bare INFO whenever they connect, so it may reuse recent replies.
  const notBeforeMs =
    requested.size === 0 ? session.writes.markCompleted(context.clock.monotonicMs()) : Infinity;
  const onFields = ([fields, counts]: [Fields, Fields]): void => {
    // Reply with TRYAGAIN instead of key counts that are too low.
    if (section === 'KEYSPACE' && lacksServer(fields)) client.replyDeferred(KEYS_UNKNOWN);
    else if (!client.underlying.isClosed) {
      const own = isStandalone ? withClientReplication(client, fields) : fields;
      admin.handleDeferred(client, frame, isCounting ? [...own, ...counts] : own);
    }
  };
  client.deferReply();
  void Promise.all([
    section === null ? [] : fetchServerFields(context, section, waitMs, notBeforeMs),
    isCounting ? new Promise<Fields>((resolve) => countDistinctTopics(client, resolve)) : [],
  ])
    .then(onFields)
    .catch((error: unknown) => failClient(client.underlying, error));
}

/** Handles ROLE. */
export function handleRole(client: LocalClient, args: readonly Buffer[]): void {
  if (isInCluster(client)) client.context.admin.handleArgs(client, args);
  else replyWithReplication(client, (writer, fields) => writeRole(writer, client, fields));
}

function handleTenantInfo(client: LocalClient, args: readonly Buffer[]): void {
  const { isReader, databaseSlot } = client.session;
  replyWithReplication(client, (writer, fields) => {
    const replication = isReader
      ? ['role:slave', 'master_link_status:up', 'connected_slaves:0']
      : ['role:master', `connected_slaves:${mergeShards(fields, databaseSlot).replicas.length}`];
    writer.verbatim('txt', formatTenantInfo(args, replication));
  });
}

function replyWithReplication(
  client: LocalClient,
  write: (writer: RespWriter, fields: Fields) => void,
): void {
  const { context } = client;
  client.deferReply();
  void fetchServerFields(context, 'REPLICATION', context.options.briefWaitMs)
    .then((fields) =>
      client.replyDeferred(encodeClientReply(client, (writer) => write(writer, fields))),
    )
    .catch((error: unknown) => failClient(client.underlying, error));
}

/** Checks whether the fields leave out a server, because it has neither replied now nor earlier. */
function lacksServer(fields: Fields): boolean {
  return fields.some(([name, value]) => name === `${FRESHNESS}.missing_servers` && value !== '0');
}

/** Counts the distinct channels and patterns across all event loops. */
function countDistinctTopics({ context }: LocalClient, callback: (counts: Fields) => void): void {
  const counts: (readonly [string, number])[] = [];
  for (const { name, of } of DISTINCT_COUNTS) {
    context.loops.query({ kind: 'topics', of, pattern: null, port: context.ownPort }, (topics) => {
      counts.push([name, topics.length]);
      if (counts.length === DISTINCT_COUNTS.length) callback(counts);
    });
  }
}

/** Returns the requested sections, with '' for any that is not in `NAMES`. The set is empty for a bare INFO. */
function parseSections(args: readonly Buffer[]): ReadonlySet<string> {
  const names = args.slice(1).map((arg) => arg.toString('latin1', 0, 32).toUpperCase());
  return new Set(names.map((name) => (NAMES.includes(name) ? name : '')));
}

function isDefault(requested: ReadonlySet<string>): boolean {
  return requested.size === 0 || requested.has(DEFAULT);
}

function isRequested(requested: ReadonlySet<string>, name: string): boolean {
  return requested.has(name) || ALL_SECTIONS.some((alias) => requested.has(alias));
}

/** Returns the argument of the INFO that each server gets, or `null` if none is needed. */
function chooseServerSection(client: LocalClient, requested: ReadonlySet<string>): string | null {
  if (isDefault(requested) && requested.size <= 1) return DEFAULT;
  const names = SERVER_SECTIONS.filter((name) => isRequested(requested, name));
  // Standalone clients see the replication of all shards combined, and other proxies ask on behalf of such clients.
  const needsShards = !isInCluster(client) || isPeerProxy(client.underlying);
  if (needsShards && isRequested(requested, 'REPLICATION')) names.push('REPLICATION');
  // Redis before 7.0 accepts only one section.
  return names.length > 1 || isDefault(requested) ? 'ALL' : (names[0] ?? null);
}
