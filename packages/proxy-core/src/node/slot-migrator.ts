import { randomBytes } from 'node:crypto';
import type { MigrationTask, NodeAddress } from '@undermoon/cluster-meta';
import { SharedSource, sweepSlots } from '@undermoon/migration';
import { textOf } from '@undermoon/resp';
import type { ControlCredentials } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import { equalRanges, SLOT_COUNT, type SlotRanges, unionRanges } from '@undermoon/slots';
import type { LoopAnswer, LoopQuestion } from '../session/loop-question.ts';
import { type TaskEnd, taskEndOf, taskEndsOf } from './migration/task-end.ts';
import { type MovedSlots, withMovedSlots } from './migration/task-routes.ts';
import { EMPTY_TABLE, type RoutingTable } from '../routing/routing-table.ts';
import { runsOf } from '../routing/slot-runs.ts';
import { CheckedClient } from './migration/checked-client.ts';
import { Leftovers } from './migration/leftovers.ts';
import { OldPeers } from './migration/legacy/old-peers.ts';
import type { MigrationContext, Sweep } from './migration/migration-context.ts';
import { RecordStore, type ServerAccess } from './migration/record-store.ts';
import { MigrationSource } from './migration/migration-source.ts';
import {
  type MoveAnswer,
  type MoveVerb,
  MigrationDestination,
} from './migration/migration-destination.ts';

export interface SlotMigratorOptions extends ServerAccess {
  /** The login for other proxies that have to take slots. */
  readonly controlCredentials?: ControlCredentials | null;
  readonly logger: Logger;
  readonly askLoops: (question: LoopQuestion, take: (answer: LoopAnswer) => void) => void;
  /** The servers beside this proxy that should be masters, even without slots. */
  readonly masters: () => readonly NodeAddress[];
  /** Whether this server should have a replica. */
  readonly hasReplica: (server: NodeAddress) => boolean;
  readonly partnersOf: MigrationContext['partnersOf'];
  /** The result of `routed` has changed. */
  readonly onRoutes: () => void;
}

/** All migrations that have their source or destination beside this proxy. */
export class SlotMigrator {
  readonly old: OldPeers;
  readonly #options: SlotMigratorOptions;
  readonly #context: MigrationContext;
  readonly #sources = new Map<string, MigrationSource>();
  readonly #destinations = new Map<string, MigrationDestination>();
  readonly #stores = new Map<NodeAddress, RecordStore>();
  readonly #shared = new Map<NodeAddress, SharedSource>();
  readonly #leftovers = new Map<NodeAddress, Leftovers>();
  readonly #complaints = new Map<string, string>();
  readonly #prefix = randomBytes(6).toString('hex');
  /** Whether there is new metadata that the event loops have not got yet. */
  #isTaking = false;
  /** The last routing table for the event loops. */
  #routed: RoutingTable = EMPTY_TABLE;

  constructor(options: SlotMigratorOptions) {
    this.#options = options;
    this.#context = {
      ...options,
      onRoutes: () => {
        if (!this.#isTaking) options.onRoutes();
      },
      storeOf: (server) => this.#storeOf(server),
      sharedOf: (server) => this.#sharedOf(server),
      runOf: (server) => this.#routed.runs.get(server),
      settle: (server) => this.#settle(server),
      sweep: (server, sweep) => this.#sweep(server, sweep),
      onGivenUp: (server) => this.#leftovers.get(server)?.lookAgain(),
      endCopies: (server, spared) => this.#endCopies(server, spared),
      relay: async ({ id }, ...asked) => this.old.destinations.get(id)?.relay(...asked) ?? null,
      complain: (end, reason) => this.#complain(end, reason),
    };
    this.old = new OldPeers(this.#context, {
      destinationOf: (id) => this.#destinations.get(id),
      isGiven: (id) => this.#sources.get(id)?.owner?.kind === 'proxy',
      table: () => this.#routed,
    });
  }

  /** The metadata has changed. This is called before the event loops get the new routing table. */
  onTable(table: RoutingTable): void {
    this.#isTaking = true;
    const ends = taskEndsOf(table);
    // They take milliseconds to find, and are needed first at the hand-over, when clients wait.
    if (ends.length > 0) runsOf(table.slots);
    this.old.onTable(table, ends);
    const given = new Map(this.#sources);
    const received = new Map(this.#destinations);
    this.#sources.clear();
    this.#destinations.clear();
    for (const end of ends) {
      if (end.side === 'source') this.#sources.set(end.id, this.#sourceOf(end, given));
      else this.#destinations.set(end.id, this.#destinationOf(end, received));
    }
    const {
      moveBytesPerSecond: limit,
      moveFixedBytesPerSecond: fixed,
      isMovePaused,
    } = table.config;
    for (const source of this.#sources.values()) {
      source.setSpeed({ limit: limit / this.#sources.size, fixed: fixed / this.#sources.size });
      source.setPaused(isMovePaused);
    }
    const gone = [...given.values()].filter(({ end }) => !this.#sources.has(end.id));
    for (const source of gone) source.stop();
    for (const destination of received.values()) {
      if (!this.#destinations.has(destination.end.id)) destination.stop();
    }
    for (const id of this.#complaints.keys()) {
      if (!this.#sources.has(id) && !this.#destinations.has(id)) this.#complaints.delete(id);
    }
    const left = gone.filter(({ hasStrayKeys }) => hasStrayKeys);
    this.#lookForLeftovers(table, ends, new Set(left.map(({ end }) => end.meta.srcNodeAddress)));
    this.#isTaking = false;
  }

  /** The routing table for the event loops. It includes migrations that the metadata does not show yet. */
  routed(table: RoutingTable): RoutingTable {
    this.#routed = table;
    this.#isTaking = true;
    for (const destination of this.#destinations.values()) destination.lookAtRun();
    this.#isTaking = false;
    this.#routed = this.moved(table);
    return this.#routed;
  }

  /** The same table, without remembering it as that of the event loops. */
  moved(table: RoutingTable): RoutingTable {
    const moved: MovedSlots[] = [];
    // If both ends are beside this proxy, the destination's answer counts.
    for (const { end, owner } of [...this.#sources.values(), ...this.#destinations.values()]) {
      if (owner !== null) moved.push({ ranges: end.ranges, owner });
    }
    const keepers = [
      ...this.#sources.values(),
      ...this.#destinations.values(),
      ...this.#leftovers.values(),
    ];
    const hasStrayKeys = keepers.some((keeper) => keeper.hasStrayKeys);
    const shown = this.old.shown(withMovedSlots(table, this.old.moved(moved)));
    return hasStrayKeys ? { ...shown, hasStrayKeys } : shown;
  }

  /** The migrations that the broker can complete. */
  finished(): readonly MigrationTask[] {
    return [...this.#destinations.values(), ...this.old.destinations.values()]
      .filter(({ isFinished }) => isFinished)
      .map(({ end }) => end.task);
  }

  /** The state of each migration that has its source here, or a source of undermoon 0.6. */
  lines(): readonly string[] {
    const own = [...this.#sources.values()].map(({ line, end, owner, obstacle }) => {
      const peer = this.old.destinations.get(end.id);
      const facts = peer?.isOld === true ? `${line} old=destination` : line;
      const problem =
        obstacle ?? peer?.problem ?? (owner === null ? this.#complaints.get(end.id) : undefined);
      return problem === undefined ? facts : `${facts} problem=${problem}`;
    });
    return [...own, ...[...this.old.sources.values()].flatMap(({ line }) => line ?? [])];
  }

  /**
   * The broker wants to give a migration up. Null: there is no such migration, or it is not known yet whether that is
   * possible.
   */
  cancel(task: MigrationTask): 'cancelled' | 'committed' | 'later' | null {
    const end = taskEndOf(task);
    const source = end?.side === 'source' ? this.#sources.get(end.id) : undefined;
    return source === undefined ? null : (source.cancel() ?? 'later');
  }

  /** Answers the source of a migration. Null: the metadata of this proxy has no such migration, or not yet. */
  async answer(verb: MoveVerb, task: MigrationTask, word: string): Promise<MoveAnswer | null> {
    const id = taskEndOf(task)?.id;
    const destination = id === undefined ? undefined : this.#destinations.get(id);
    if (destination === undefined) return null;
    return (
      (await this.old.sources.get(destination.end.id)?.answerNew(verb)) ??
      destination.answer(verb, word)
    );
  }

  stop(): void {
    this.old.stop();
    for (const source of this.#sources.values()) source.stop();
    for (const destination of this.#destinations.values()) destination.stop();
    for (const leftovers of this.#leftovers.values()) leftovers.stop();
    for (const store of this.#stores.values()) store.close();
  }

  #sourceOf(end: TaskEnd, before: ReadonlyMap<string, MigrationSource>): MigrationSource {
    const same = before.get(end.id);
    if (same !== undefined) return same;
    const { ranges, meta } = end;
    const earlier = [...before.values()].find(
      (source) =>
        source.end.meta.srcNodeAddress === meta.srcNodeAddress &&
        equalRanges(source.end.ranges, ranges),
    );
    const isOwner = earlier?.isSureOwner ?? isServedBy(this.#routed, meta.srcNodeAddress, ranges);
    return new MigrationSource(end, this.#context, isOwner, this.#prefix);
  }

  #destinationOf(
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

  #lookForLeftovers(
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
      const known = this.#leftovers.get(server) ?? new Leftovers(server, this.#context);
      this.#leftovers.set(server, known);
      known.look(table, moving, sources.has(server));
    }
  }

  #storeOf(server: NodeAddress): RecordStore {
    const known =
      this.#stores.get(server) ??
      new RecordStore(server, this.#options, () => this.#context.runOf(server));
    this.#stores.set(server, known);
    return known;
  }

  #sharedOf(server: NodeAddress): SharedSource {
    const isCopied = ({ end, isSureOwner }: MigrationSource): boolean =>
      isSureOwner && end.meta.srcNodeAddress === server;
    const known =
      this.#shared.get(server) ??
      new SharedSource(() => [...this.#sources.values()].filter(isCopied).length);
    this.#shared.set(server, known);
    return known;
  }

  async #settle(server: NodeAddress | null): Promise<boolean> {
    const ask = (asked: NodeAddress | null): Promise<boolean> =>
      new Promise((resolve) => {
        const question = { kind: 'settle', server: asked } as const;
        this.#options.askLoops(question, ({ count }) => resolve(count === 0));
      });
    // When all event loops have answered this, they have the new routing table, and have ended commands that wait on
    // the server.
    const isHeld = await ask(null);
    return server === null ? isHeld : ask(server);
  }

  async #sweep(
    address: NodeAddress,
    { ranges, isWanted, busyShare, ticket }: Sweep,
  ): Promise<boolean> {
    const { clock, credentials } = this.#options;
    const marks = new Uint8Array(SLOT_COUNT);
    for (const [start, end] of ranges) marks.fill(1, start, end + 1);
    const { done } = sweepSlots({
      server: { address, credentials },
      isSwept: (slot) => marks[slot] === 1 && isWanted(),
      // With this name `endCopies` finds it.
      name: `um-copy-${ticket ?? 'leftovers'}`,
      clock,
      busyShare,
    });
    return (await done).ok && isWanted();
  }

  async #endCopies(
    server: NodeAddress,
    spared?: () => Promise<readonly string[] | null>,
  ): Promise<boolean> {
    const client = new CheckedClient({
      ...this.#options,
      address: server,
      onDown: () => undefined,
    });
    const listed = await client.call(['CLIENT', 'LIST']);
    const others = spared === undefined ? [] : await spared();
    const text = others !== null && listed.ok ? textOf(listed.value) : null;
    const wanted = new Set([...this.#destinations.values()].map(({ ticket }) => ticket));
    for (const ticket of others ?? []) wanted.add(ticket);
    let isDone = text !== null;
    for (const line of text?.split('\n') ?? []) {
      const [, id, ticket] = /^id=(\d+) .* name=um-copy-(\S+) /.exec(line) ?? [];
      if (id === undefined || ticket === undefined || wanted.has(ticket)) continue;
      isDone &&= (await client.request(['CLIENT', 'KILL', 'ID', id])).ok;
    }
    client.destroy();
    return isDone;
  }

  #complain({ id }: TaskEnd, reason: string): void {
    if (this.#complaints.get(id) === reason) return;
    this.#complaints.set(id, reason);
    this.#options.logger.warn({ task: id, reason }, 'a move of slots does not go on');
  }
}

/** Whether a routing table sends all commands for these slots to this server. */
function isServedBy(table: RoutingTable, server: NodeAddress, ranges: SlotRanges): boolean {
  const { slots, localNodes, handedOver } = table;
  const index = localNodes.indexOf(server);
  if (index < 0) return false;
  for (const [start, end] of ranges) {
    for (let slot = start; slot <= end; slot++) {
      if (slots[slot] !== index || (handedOver?.[slot] ?? 0) !== 0) return false;
    }
  }
  return true;
}
