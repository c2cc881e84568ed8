import type { AuditEntry, AuditQuery, BlockedReasonCode } from '@undermoon/broker-api';
import { AUDIT_TEXT_LENGTH_MAX } from '@undermoon/broker-api/internal';
import {
  applyConfigField,
  DEFAULT_CLUSTER_CONFIG,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getOrCreate, type Clock } from '@undermoon/runtime';
import { listRedisChanges } from '../core/operations/user-ops.ts';
import type { AuditFile } from '../persistence/audit-file.ts';
import { type AuditedCommand, type Mutation, type Origin, SHARD_CHANGES } from './mutation.ts';

export interface AuditLogOptions {
  readonly clock: Clock;
  /** Number of entries kept in memory. Only these can be queried. */
  readonly entriesMax: number;
  /** The file to append to, or `null` to keep entries in memory only. */
  readonly file: AuditFile | null;
}

/**
 * Coordinators retry a blocked failover every second, so it is logged again only after this interval or if the
 * reason changes.
 */
const REPEAT_MS = 60_000;

/** Denied requests that are logged per `REPEAT_MS`. All callers without valid credentials are one actor. */
const DENIALS_PER_ACTOR_MAX = 30;
const DENIALS_PER_ADDRESS_MAX = 10;

/** The console and archivers poll, so the same read by the same caller is logged once in this interval. */
const READ_REPEAT_MS = 10 * 60_000;

const REPEATED = 'repeated';

type Subject = Pick<AuditEntry, 'cluster' | 'proxy' | 'reporter' | 'detail'>;

type Attempt = Omit<Mutation, 'command'> & { readonly command: { readonly kind: string } };

/** Entries with their own retention. */
interface Partition {
  /** Oldest first. */
  entries: AuditEntry[];
  readonly file: AuditFile | null;
}

interface LoggedBlock {
  readonly reason: BlockedReasonCode | undefined;
  readonly at: number;
  /** Number of repeats suppressed since the last entry. */
  readonly count: number;
}

/** Records mutations, sensitive reads and denied requests with their callers. The most recent entries can be queried. */
export class AuditLog {
  readonly #options: AuditLogOptions;
  readonly #mutations: Partition;
  /** Kept apart, so that no number of denied requests can push a mutation out of memory or off the disk. */
  readonly #denials: Partition;
  /** Kept apart from both, so that denied requests cannot hide a read either. */
  readonly #reads: Partition;
  /** When each recent read was logged, oldest first, on the monotonic clock. */
  readonly #recentReads = new Map<string, number>();
  /** The denials that each actor had logged in the current interval. */
  readonly #recentDenials = new Map<string, { address: string; request: string }[]>();
  #intervalStartedAt = -Infinity;
  #suppressedCount = 0;
  #nextId = 1;
  /** The last logged blocked failover of each proxy or master. */
  readonly #blockedFailovers = new Map<NodeAddress, LoggedBlock>();

  constructor(options: AuditLogOptions) {
    this.#options = options;
    this.#mutations = { entries: [], file: options.file };
    this.#denials = { entries: [], file: options.file?.withSuffix('.denied') ?? null };
    this.#reads = { entries: [], file: options.file?.withSuffix('.reads') ?? null };
  }

  get #partitions(): readonly Partition[] {
    return [this.#mutations, this.#denials, this.#reads];
  }

  /** Loads the recent entries from the file and continues their IDs. Rejects with AUDIT_UNREADABLE. */
  async open(): Promise<void> {
    for (const partition of this.#partitions) {
      partition.entries = (await partition.file?.open(this.#options.entriesMax)) ?? [];
      this.#nextId = Math.max(this.#nextId, (partition.entries.at(-1)?.id ?? 0) + 1);
    }
  }

  /** Records a denied request, unless it is a repeat or over the rate limit. The next entry counts those. */
  addDenial(origin: Origin, outcome: Mutation['outcome'], epoch: Epoch, subject: Subject): void {
    const now = this.#options.clock.now();
    if (Math.abs(now - this.#intervalStartedAt) >= REPEAT_MS) {
      this.#intervalStartedAt = now;
      this.#recentDenials.clear();
    }
    const request = JSON.stringify(subject);
    const ofActor = getOrCreate(this.#recentDenials, origin.actor, () => []);
    const ofAddress = ofActor.filter(({ address }) => address === origin.remoteAddress);
    const isOverLimit =
      ofActor.length >= DENIALS_PER_ACTOR_MAX || ofAddress.length >= DENIALS_PER_ADDRESS_MAX;
    if (isOverLimit || ofAddress.some((each) => each.request === request)) {
      this.#suppressedCount += 1;
      return;
    }
    ofActor.push({ address: origin.remoteAddress, request });
    const suffix = this.#suppressedCount === 0 ? '' : ` suppressed=${this.#suppressedCount}`;
    this.#suppressedCount = 0;
    const command = { kind: 'denied' };
    const attempt = { command, origin, outcome, epochBefore: epoch, epochAfter: epoch };
    this.#append(attempt, { ...subject, detail: `${subject.detail}${suffix}` }, this.#denials);
  }

  /** Records an authorized request for key names, values or password hashes, unless it is a recent repeat. */
  addRead(origin: Origin, epoch: Epoch, cluster: AuditEntry['cluster'], detail: string): void {
    const now = this.#options.clock.monotonicMs();
    for (const [key, at] of this.#recentReads) {
      if (now - at < READ_REPEAT_MS) break;
      this.#recentReads.delete(key);
    }
    const key = JSON.stringify([origin.actor, origin.remoteAddress, cluster, detail]);
    if (this.#recentReads.has(key)) return;
    this.#recentReads.set(key, now);
    const command = { kind: 'read' };
    this.#append(
      { command, origin, outcome: 'ok', epochBefore: epoch, epochAfter: epoch },
      { cluster, proxy: null, reporter: null, detail },
      this.#reads,
    );
  }

  /** Records a mutation without waiting for the file write. */
  add(mutation: Mutation): void {
    const { command, events = [] } = mutation;
    // Archivers and the monitor report every few seconds, even while they are rejected.
    if (command.kind === 'report-backup' || command.kind === 'report-backup-check') return;
    if (command.kind === 'record-problems' || command.kind === 'report-standby') return;
    // A standby repeats this request for as long as it lacks servers.
    if (command.kind === 'shape-standby' && events.length === 0) return;
    // The timeline has the broker's own steps.
    if (command.kind === 'reconcile' || command.kind === 'advance-prefixes') return;
    // Every coordinator relays the same requests until they are confirmed, so only the applied ones are logged.
    if (command.kind === 'sync-shards') {
      for (const event of events) {
        const change = SHARD_CHANGES.get(event.kind);
        if (change === undefined || !('replica' in event)) continue;
        const { name: cluster, address: proxy, master, replica } = event;
        const detail = `change=${change} master=${master} replica=${replica}`;
        this.#append(mutation, { cluster, proxy, reporter: null, detail });
      }
      return;
    }
    if (command.kind === 'relay-user-request' && mutation.outcome === 'ok') {
      for (const event of events) {
        const isUser = event.kind === 'user-set' || event.kind === 'user-deleted';
        if (!isUser && event.kind !== 'config-changed') continue;
        const detail = isUser
          ? `change=${event.kind === 'user-set' ? 'set' : 'delete'} user=${event.user}`
          : listRedisChanges(command.request).map(formatChange).join(' ');
        this.#append(mutation, {
          cluster: event.name,
          proxy: command.address,
          reporter: null,
          detail,
        });
      }
      return;
    }
    const subject = getSubject(command);
    const blocked = this.#describeBlockedFailover(mutation);
    if (blocked === REPEATED) return;
    const details = [subject.detail, blocked].filter((detail) => detail !== null);
    this.#append(mutation, { ...subject, detail: details.length === 0 ? null : details.join(' ') });
  }

  #append(attempt: Attempt, subject: Subject, partition = this.#mutations): void {
    const { command, origin, outcome, epochBefore, epochAfter } = attempt;
    const { clock, entriesMax } = this.#options;
    const entry: AuditEntry = {
      id: this.#nextId++,
      time: clock.now(),
      command: command.kind,
      ...subject,
      detail: subject.detail?.slice(0, AUDIT_TEXT_LENGTH_MAX) ?? null,
      outcome,
      epochBefore,
      epochAfter,
      actor: origin?.actor ?? null,
      requestId: origin?.requestId ?? null,
      remoteAddress: origin?.remoteAddress ?? null,
      userAgent: origin?.userAgent ?? null,
    };
    partition.entries.push(entry);
    // Trim in batches, so that adding an entry does not copy the entire array.
    if (partition.entries.length >= entriesMax * 1.25 + 1) {
      partition.entries = partition.entries.slice(-entriesMax);
    }
    partition.file?.append(entry);
  }

  /**
   * Returns the detail to log for a blocked failover, `REPEATED` to suppress the entry, or `null` for other
   * mutations.
   */
  #describeBlockedFailover({ command, outcome, reason }: Mutation): string | null {
    if (command.kind !== 'failover') return null;
    const address = command.node ?? command.address;
    const previous = this.#blockedFailovers.get(address);
    if (outcome !== 'FAILOVER_BLOCKED') {
      this.#blockedFailovers.delete(address);
      return null;
    }
    const now = this.#options.clock.now();
    // The clock may have been set back.
    if (
      previous !== undefined &&
      previous.reason === reason &&
      Math.abs(now - previous.at) < REPEAT_MS
    ) {
      this.#blockedFailovers.set(address, { ...previous, count: previous.count + 1 });
      return REPEATED;
    }
    // Drop the failovers that are no longer being retried.
    for (const [other, { at }] of this.#blockedFailovers) {
      if (Math.abs(now - at) > 2 * REPEAT_MS) this.#blockedFailovers.delete(other);
    }
    this.#blockedFailovers.set(address, { reason, at: now, count: 0 });
    const count = previous?.count ?? 0;
    return `reason=${reason ?? ''}${count === 0 ? '' : ` repeated=${count}`}`;
  }

  /** Returns the entries that match the query, newest first. */
  list(query: AuditQuery): AuditEntry[] {
    return this.#partitions
      .flatMap(({ entries }) => entries.slice(-this.#options.entriesMax))
      .filter((entry) => matches(entry, query))
      .toSorted((a, b) => b.id - a.id)
      .slice(0, query.limit);
  }

  /** Flushes pending entries and closes the files. */
  async close(): Promise<void> {
    await Promise.all(this.#partitions.map(async ({ file }) => file?.close()));
  }
}

function matches(entry: AuditEntry, query: AuditQuery): boolean {
  return (
    (query.since === null || entry.time >= query.since) &&
    (query.before === null || entry.id < query.before) &&
    (query.cluster === null || entry.cluster === query.cluster) &&
    (query.proxy === null || entry.proxy === query.proxy) &&
    (query.command === null || entry.command === query.command) &&
    (query.outcome === null || entry.outcome === query.outcome)
  );
}

// Relies on all commands using the same field names for their subjects.
function getSubject(command: AuditedCommand): Subject {
  const task = 'task' in command ? command.task.clusterName : null;
  return {
    cluster: 'name' in command ? command.name : task,
    proxy: 'address' in command ? command.address : null,
    reporter: 'reporterId' in command ? command.reporterId : null,
    detail: formatDetail(command),
  };
}

const SIZE_FIELDS = [
  'nodeNumber',
  'shards',
  'replicas',
  'layout',
  'vacate',
  'durability',
  'sharding',
  'recreateLostShards',
];

function formatDetail(command: AuditedCommand): string | null {
  if (
    'nodeNumber' in command ||
    command.kind === 'create-cluster' ||
    command.kind === 'change-shape'
  ) {
    const given: Readonly<Record<string, unknown>> = command;
    const fields = SIZE_FIELDS.flatMap((key) =>
      (given[key] ?? null) === null ? [] : `${key.replace('N', '_n')}=${String(given[key])}`,
    );
    return fields.join(' ') || null;
  }
  if ('task' in command) return `range_list=${JSON.stringify(command.task.slots.ranges)}`;
  switch (command.kind) {
    case 'change-config':
      return command.changes.map(formatChange).join(' ');
    case 'forget-member':
      return `member=${command.member}`;
    case 'set-config':
      return `replica_addresses=${command.replicaAddresses.join(',')}`;
    case 'failover': {
      const node = command.node === null ? [] : [`node=${command.node}`];
      return [...node, ...(command.isForced ? ['force=true'] : [])].join(' ') || null;
    }
    case 'set-user':
      return `user=${command.user.name}`;
    case 'delete-user':
      return `user=${command.userName}`;
    case 'set-epoch':
      return `epoch=${command.epoch}`;
    case 'create-token': {
      const { name, role, clusters, expiresAt } = command.token;
      const expiry = expiresAt === undefined ? '' : ` expires_at=${expiresAt}`;
      return `token=${name} role=${role}${expiry}${clusters === null ? '' : ` clusters=${clusters.join(',')}`}`;
    }
    case 'revoke-token':
      return `token=${command.tokenName}`;
    case 'restore':
      return command.withTokens === true ? 'tokens=true' : null;
    default:
      return null;
  }
}

/** Every reader sees the log, and the value of an unsupported setting such as `requirepass` may be a secret. */
function formatChange([key, value]: readonly [string, string]): string {
  const applied = applyConfigField(DEFAULT_CLUSTER_CONFIG, key, value);
  return `${key}=${!applied.ok && applied.code === 'FIELD_NOT_FOUND' ? '(redacted)' : value}`;
}
