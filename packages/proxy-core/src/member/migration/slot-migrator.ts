import { randomBytes } from 'node:crypto';
import {
  getKeyPlacement,
  NO_PROGRESS,
  type Heartbeat,
  type MigrationProgress,
  type MigrationTask,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { SharedSource, type SlotSweep, sweepSlots } from '@undermoon/migration';
import { redactKeys } from '@undermoon/migration/internal';
import { getReplyText } from '@undermoon/resp';
import type { OwnLookups } from '../../stats/own-lookups.ts';
import type { Logger } from '@undermoon/runtime';
import { equalRanges, SLOT_COUNT, type SlotRanges, unionRanges } from '@undermoon/slots';
import type { QueryLoops } from '../../event-loop/loop-request.ts';
import { type TaskEnd, toTaskEnd, listTaskEnds } from './task-end.ts';
import { type MovedSlots, withMovedSlots } from '../../routing/moved-slots.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';
import { Leftovers } from './leftovers.ts';
import type { MigrationContext, Sweep } from './migration-context.ts';
import { RecordStore, type ServerAccess } from './record-store.ts';
import { MigrationSource } from './migration-source.ts';
import {
  type MigrationReply,
  type MigrationVerb,
  MigrationDestination,
} from './migration-destination.ts';
import { PrefixMover } from './prefix-mover.ts';

/** Replaces the names of keys in a migration's status. */
const HIDDEN_KEY = 'a key (named in the log of the source proxy)';

export interface SlotMigratorOptions extends ServerAccess {
  readonly logger: Logger;
  readonly deadlines: MigrationContext['deadlines'];
  readonly queryLoops: QueryLoops;
  /** Counts the keys that transfers read, so that they are subtracted from the servers' keyspace hits. */
  readonly lookups?: Pick<OwnLookups, 'add'>;
  /** Lists the local servers that are configured as masters, including those without slots. */
  readonly masters: () => readonly NodeAddress[];
  readonly listReplicas: MigrationContext['listReplicas'];
  readonly listNeededReplicas: MigrationContext['listNeededReplicas'];
  /** Returns the version for a master's commit markers, or `null` if it gets none. */
  readonly getMarkerVersion: (server: NodeAddress) => number | null;
  readonly isServing: MigrationContext['isServing'];
  /** Called when the routing that results from migrations has changed. */
  readonly onRoutes: () => void;
  readonly onFinished: MigrationContext['onFinished'];
}

/**
 * Runs all slot migrations whose source or destination is a local server. For each migration in the metadata, it keeps
 * a `MigrationSource` or `MigrationDestination` under its `TaskEnd.id`. Slots change hands before the broker knows of
 * it, so their progress overrides the metadata in the routing table.
 */
export class SlotMigrator {
  readonly prefixes: PrefixMover;
  readonly #options: SlotMigratorOptions;
  readonly #context: MigrationContext;
  readonly #sources = new Map<string, MigrationSource>();
  readonly #destinations = new Map<string, MigrationDestination>();
  /** The access to each local server's migration record. Like the next two maps, it is keyed by the server. */
  readonly #stores = new Map<NodeAddress, RecordStore>();
  readonly #shared = new Map<NodeAddress, SharedSource>();
  readonly #leftovers = new Map<NodeAddress, Leftovers>();
  /** Why each stalled migration makes no progress, by `TaskEnd.id`. */
  readonly #stallReasons = new Map<string, string>();
  /** Keeps the names of transfer attempts distinct from those of an earlier proxy process. */
  readonly #prefix = randomBytes(6).toString('hex');
  /** Suppresses route notifications while new metadata is being applied. */
  #isUpdating = false;
  /** The routing table last published to the event loops. */
  #routed: RoutingTable = EMPTY_TABLE;
  /** That of the latest metadata, which arrives before `#routed` is built from it. */
  #placement = getKeyPlacement(EMPTY_TABLE.config);

  constructor(options: SlotMigratorOptions) {
    this.#options = options;
    this.#context = {
      ...options,
      onRoutes: () => {
        if (!this.#isUpdating) options.onRoutes();
      },
      getStore: (server) => this.#getStore(server),
      getPlacement: () => this.#placement,
      getSharedSource: (server) => this.#getSharedSource(server),
      getRunId: (server) => this.#routed.runs.get(server),
      settle: (server) => this.#settle(server),
      syncDisk: (server) =>
        new Promise((resolve) => this.#options.queryLoops({ kind: 'sync-disk', server }, resolve)),
      sweep: (server, sweep) => this.#sweep(server, sweep),
      onAborted: (server) => this.#leftovers.get(server)?.recheck(),
      endTransfers: (server) => this.#endTransfers(server),
      reportStall: (end, reason) => this.#reportStall(end, reason),
      clearStall: (end) => this.#clearStall(end),
    };
    this.prefixes = new PrefixMover(this.#context, options.queryLoops);
  }

  /** Applies new metadata. Called before the event loops receive the new routing table. */
  onTable(table: RoutingTable): void {
    this.#placement = getKeyPlacement(table.config);
    this.#isUpdating = true;
    this.prefixes.onTable(table);
    const ends = listTaskEnds(table);
    const previousSources = new Map(this.#sources);
    const previousDestinations = new Map(this.#destinations);
    this.#sources.clear();
    this.#destinations.clear();
    for (const end of ends) {
      if (end.side === 'source')
        this.#sources.set(end.id, this.#getOrCreateSource(end, previousSources));
      else this.#destinations.set(end.id, this.#getOrCreateDestination(end, previousDestinations));
    }
    const {
      migrationBytesPerSecond: limit,
      migrationFixedBytesPerSecond: fixed,
      isMigrationPaused,
    } = table.config;
    for (const source of this.#sources.values()) {
      // Both rates are per proxy, so its migrations share them. 0 means no limit and no fixed rate.
      source.setSpeed({ limit: limit / this.#sources.size, fixed: fixed / this.#sources.size });
      source.setMaxBlockingTime(table.config.migration.maxBlockingTime);
      source.setPaused(isMigrationPaused);
    }
    const gone = [...previousSources.values()].filter(({ end }) => !this.#sources.has(end.id));
    for (const source of gone) source.stop();
    for (const destination of previousDestinations.values()) {
      if (!this.#destinations.has(destination.end.id)) destination.stop();
    }
    for (const id of this.#stallReasons.keys()) {
      if (!this.#sources.has(id) && !this.#destinations.has(id)) this.#stallReasons.delete(id);
    }
    // These sources had handed their slots over, and their servers still have the keys.
    const left = gone.filter(({ hasStrayKeys }) => hasStrayKeys);
    this.#updateLeftovers(table, ends, new Set(left.map(({ end }) => end.meta.srcNodeAddress)));
    this.#isUpdating = false;
  }

  /**
   * Builds and stores the routing table for the event loops, including migration progress that the metadata does
   * not show yet.
   */
  buildRoutes(table: RoutingTable): RoutingTable {
    // `checkRunId` detects a restarted server by the run IDs in `#routed`, so it needs the new table first.
    this.#routed = table;
    this.#isUpdating = true;
    for (const destination of this.#destinations.values()) destination.checkRunId();
    this.#isUpdating = false;
    this.#routed = this.applyProgress(table);
    return this.#routed;
  }

  /** Applies migration progress to a table without storing the result. */
  applyProgress(table: RoutingTable): RoutingTable {
    const moved: MovedSlots[] = [];
    // If both ends are local, the destination takes precedence.
    for (const { end, owner } of [...this.#sources.values(), ...this.#destinations.values()]) {
      if (owner !== null) moved.push({ ranges: end.ranges, owner });
    }
    const keepers = [
      ...this.#sources.values(),
      ...this.#destinations.values(),
      ...this.#leftovers.values(),
    ];
    // Stray keys are those on a server that does not serve their slot.
    const hasStrayKeys = keepers.some((keeper) => keeper.hasStrayKeys);
    const shown = withMovedSlots(table, moved);
    return hasStrayKeys ? { ...shown, hasStrayKeys } : shown;
  }

  /** Lists the migrations that the broker can commit. */
  finished(): readonly MigrationTask[] {
    return [...this.#destinations.values()]
      .filter(({ isFinished }) => isFinished)
      .map(({ end }) => end.task);
  }

  /** The state of the migrations to this proxy, for its heartbeat. */
  get incomingMigration(): Heartbeat['incomingMigration'] {
    if (this.finished().length > 0) return 'finished';
    return this.#destinations.size > 0 ? 'running' : undefined;
  }

  /** Returns the progress of each migration whose source is local, and the stalls that only a destination sees. */
  listProgress(): readonly MigrationProgress[] {
    const outgoing = [...this.#sources.values()].map(({ progress, end, stallReason }) => {
      const reported =
        progress.state === 'handed over' ? undefined : this.#stallReasons.get(end.id);
      // Every ACL user and every broker token can read this.
      return { ...progress, problem: redactKeys(stallReason ?? reported ?? '', HIDDEN_KEY) };
    });
    // A destination reports a stall only after the handover, while it waits for its replicas.
    const incoming = [...this.#destinations.values()].flatMap(({ end, stallReason: problem }) => {
      const { srcNodeAddress: from, dstNodeAddress: to } = end.meta;
      return problem === null
        ? []
        : { ...NO_PROGRESS, from, to, state: 'handed over', done: 1, problem };
    });
    return [...outgoing, ...incoming];
  }

  /** Returns how many migrated keys a server has deleted so far, or `undefined` if it has none left. */
  getCleanedKeyCount(server: NodeAddress): number | undefined {
    // The cleanup starts only when the broker's commit has arrived.
    const isPending = [...this.#sources.values()].some(
      ({ end, hasStrayKeys }) => hasStrayKeys && end.meta.srcNodeAddress === server,
    );
    return this.#leftovers.get(server)?.cleanedKeyCount ?? (isPending ? 0 : undefined);
  }

  /**
   * Cancels a migration at the broker's request.
   * @returns 'committed' if the destination has already taken the slots, 'pending' if their owner is not known yet, or
   * `null` if this proxy is not the source of such a migration.
   */
  cancel(task: MigrationTask): 'cancelled' | 'committed' | 'pending' | null {
    const end = toTaskEnd(task);
    const source = end?.side === 'source' ? this.#sources.get(end.id) : undefined;
    return source === undefined ? null : (source.cancel() ?? 'pending');
  }

  /**
   * Handles a request from a migration source. Returns `null` if the migration is not (yet) in this proxy's
   * metadata.
   */
  async handle(
    verb: MigrationVerb,
    task: MigrationTask,
    arg: string,
  ): Promise<MigrationReply | null> {
    const id = toTaskEnd(task)?.id;
    const destination = id === undefined ? undefined : this.#destinations.get(id);
    if (destination === undefined) return null;
    return destination.handle(verb, arg);
  }

  stop(): void {
    this.prefixes.stop();
    for (const source of this.#sources.values()) source.stop();
    for (const destination of this.#destinations.values()) destination.stop();
    for (const leftovers of this.#leftovers.values()) leftovers.stop();
    for (const store of this.#stores.values()) store.close();
  }

  /**
   * Returns the running source, or creates one. A new source must first ask the destination who owns the slots, unless
   * this proxy knows that it has kept them: from the source of a replanned migration, or from its routing table.
   */
  #getOrCreateSource(end: TaskEnd, before: ReadonlyMap<string, MigrationSource>): MigrationSource {
    const same = before.get(end.id);
    if (same !== undefined) return same;
    const { ranges, meta } = end;
    const earlier = [...before.values()].find(
      (source) =>
        source.end.meta.srcNodeAddress === meta.srcNodeAddress &&
        equalRanges(source.end.ranges, ranges),
    );
    const isOwner =
      earlier?.isConfirmedOwner ?? isServedBy(this.#routed, meta.srcNodeAddress, ranges);
    return new MigrationSource(end, this.#context, isOwner, this.#prefix);
  }

  /** Returns the running destination, or creates one. Slots stay taken when the broker replans their migration. */
  #getOrCreateDestination(
    end: TaskEnd,
    before: ReadonlyMap<string, MigrationDestination>,
  ): MigrationDestination {
    const same = before.get(end.id);
    if (same !== undefined) return same;
    const { ranges, meta } = end;
    const isOwner = [...before.values()].some(
      (destination) =>
        destination.isOwner &&
        destination.end.meta.dstNodeAddress === meta.dstNodeAddress &&
        equalRanges(destination.end.ranges, ranges),
    );
    return new MigrationDestination(end, this.#context, isOwner);
  }

  /** Keeps a cleanup of migrated keys per local master. The migrations from `sources` have just been committed. */
  #updateLeftovers(
    table: RoutingTable,
    ends: readonly TaskEnd[],
    sources: ReadonlySet<NodeAddress>,
  ): void {
    const moving = ends.reduce<SlotRanges>((all, { ranges }) => unionRanges(all, ranges), []);
    const servers = new Set(table.clusterName === null ? [] : this.#options.masters());
    for (const [server, leftovers] of this.#leftovers) {
      if (servers.has(server)) continue;
      leftovers.stop();
      this.#leftovers.delete(server);
      this.#stores.get(server)?.close();
      this.#stores.delete(server);
      this.#shared.delete(server);
    }
    for (const server of servers) {
      const existing = this.#leftovers.get(server) ?? new Leftovers(server, this.#context);
      this.#leftovers.set(server, existing);
      existing.update(table, moving, sources.has(server));
    }
  }

  #getStore(server: NodeAddress): RecordStore {
    const existing =
      this.#stores.get(server) ??
      new RecordStore(
        server,
        this.#options,
        () => this.#context.getRunId(server),
        () => this.#options.getMarkerVersion(server),
      );
    this.#stores.set(server, existing);
    return existing;
  }

  /** Returns the state that all transfers from one server share. */
  #getSharedSource(server: NodeAddress): SharedSource {
    const isTransferring = ({ end, isConfirmedOwner }: MigrationSource): boolean =>
      isConfirmedOwner && end.meta.srcNodeAddress === server;
    const existing =
      this.#shared.get(server) ??
      new SharedSource(
        () => [...this.#sources.values()].filter(isTransferring).length,
        (hits) => this.#options.lookups?.add(server, { hits, misses: 0 }),
      );
    this.#shared.set(server, existing);
    return existing;
  }

  /**
   * Waits until every event loop has the latest routing table and `server`, if given, has replied to all earlier
   * commands. Resolves to false if that could not be confirmed.
   */
  async #settle(server: NodeAddress | null): Promise<boolean> {
    const ask = (target: NodeAddress | null): Promise<boolean> =>
      new Promise((resolve) => {
        const request = { kind: 'settle', server: target } as const;
        // `count` is the number of connections for which it could not be confirmed.
        this.#options.queryLoops(request, (count) => resolve(count === 0));
      });
    // Once every event loop has replied, all use the new routing table and have ended the commands that block on
    // the server.
    const isPublished = await ask(null);
    return server === null ? isPublished : ask(server);
  }

  /** Starts a scan that deletes a server's keys in the given slots. */
  #sweep(address: NodeAddress, { ranges, isNeeded, ticket }: Sweep): SlotSweep {
    const { clock, servers } = this.#options;
    const marks = new Uint8Array(SLOT_COUNT);
    for (const [start, end] of ranges) marks.fill(1, start, end + 1);
    return sweepSlots({
      server: servers.getOwnTransferEndpoint(address),
      placement: this.#placement,
      isSwept: (slot) => marks[slot] === 1 && isNeeded(),
      // Each client database other than 0 belongs to one slot, and is deleted with it.
      includesDatabases: true,
      // `endTransfers` finds the connection by this name.
      name: `um-copy-${ticket ?? 'leftovers'}`,
      clock,
    });
  }

  /** Kills the connections named `um-copy-<ticket>` whose ticket is no longer current. Resolves to true on success. */
  async #endTransfers(server: NodeAddress): Promise<boolean> {
    const client = this.#options.servers.createClient({
      ...this.#options,
      address: server,
      isOwnServer: true,
      onDown: () => undefined,
    });
    const listed = await client.call(['CLIENT', 'LIST']);
    const text = listed.ok ? getReplyText(listed.value) : null;
    const activeTickets = new Set([...this.#destinations.values()].map(({ ticket }) => ticket));
    let isDone = text !== null;
    for (const line of text?.split('\n') ?? []) {
      const [, id, ticket] = /^id=(\d+) .* name=um-copy-(\S+) /.exec(line) ?? [];
      if (id === undefined || ticket === undefined || activeTickets.has(ticket)) continue;
      isDone &&= (await client.request(['CLIENT', 'KILL', 'ID', id])).ok;
    }
    client.destroy();
    return isDone;
  }

  #reportStall({ id }: TaskEnd, reason: string): void {
    if (this.#stallReasons.get(id) === reason) return;
    this.#stallReasons.set(id, reason);
    this.#options.logger.warn({ task: id, reason }, 'slot migration stalled');
  }

  #clearStall({ id }: TaskEnd): void {
    if (!this.#stallReasons.delete(id)) return;
    this.#options.logger.info({ task: id }, 'slot migration is no longer stalled');
  }
}

/** Checks whether a routing table sends all commands for these slots to this server. */
function isServedBy(table: RoutingTable, server: NodeAddress, ranges: SlotRanges): boolean {
  const { slots, localNodes, handoverSlots: handedOver } = table;
  const index = localNodes.indexOf(server);
  if (index < 0) return false;
  for (const [start, end] of ranges) {
    for (let slot = start; slot <= end; slot++) {
      // A slot that is blocked for a handover may already belong to another server.
      if (slots[slot] !== index || (handedOver?.[slot] ?? 0) !== 0) return false;
    }
  }
  return true;
}
