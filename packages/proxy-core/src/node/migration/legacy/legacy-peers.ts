import type { NodeAddress } from '@undermoon/cluster-meta';
import { equalRanges, hasSlot, keySlot } from '@undermoon/slots';
import type { TaskEnd } from '../task-end.ts';
import type { MovedSlots } from '../task-routes.ts';
import type { RoutingTable, SharedServer } from '../../../routing/routing-table.ts';
import { type MigrationContext, pause } from '../migration-context.ts';
import type { MigrationDestination } from '../migration-destination.ts';
import { LegacyCleanup } from './legacy-cleanup.ts';
import { LegacyDestination } from './legacy-destination.ts';
import { LegacySource, type LegacyVerb } from './legacy-source.ts';

/** Maximum time that commands wait for their keys. Long enough to replace the source proxy. */
const FETCH_MS_MAX = 3000;
/** The timeout while all fetches fail. It is short because commands for the server's other slots queue behind them. */
const FAILING_MS_MAX = 100;
const RETRY_MS = 20;

interface Migrations {
  readonly getDestination: (id: string) => MigrationDestination | undefined;
  /** Checks whether the local source has handed over the slots. */
  readonly isHandedOver: (id: string) => boolean;
  /** Returns the routing table that the event loops use. */
  readonly table: () => RoutingTable;
}

/** Tracks the remote end of each local migration, since any of them may turn out to run undermoon 0.6. */
export class LegacyPeers {
  /** Keyed by migration ID. */
  readonly sources: Map<string, LegacySource> = new Map();
  readonly destinations: Map<string, LegacyDestination> = new Map();
  readonly #context: MigrationContext;
  readonly #migrations: Migrations;
  #cleanups: LegacyCleanup[] = [];
  #isFailing = false;

  constructor(context: MigrationContext, migrations: Migrations) {
    this.#context = context;
    this.#migrations = migrations;
  }

  /** Must be called while the sources from the previous metadata still exist. */
  onTable(table: RoutingTable, ends: readonly TaskEnd[]): void {
    const context = this.#context;
    const before = [...this.destinations.values()];
    const serving = this.#serving();
    this.#isFailing &&= this.#arriving().length > 0;
    for (const peers of [this.sources, this.destinations]) {
      for (const [id, peer] of peers) {
        if (ends.some((end) => end.id === id)) continue;
        peer.stop();
        peers.delete(id);
      }
    }
    for (const peer of before) {
      if (!peer.isLegacy || this.destinations.has(peer.end.id)) continue;
      this.#cleanups.push(
        new LegacyCleanup(peer.end, serving.includes(peer) ? peer.servedRun : null, context),
      );
    }
    for (const cleanup of this.#cleanups) cleanup.onTable(table);
    this.#cleanups = this.#cleanups.filter(({ isOver }) => !isOver);
    for (const end of ends) {
      const { id, side, ranges } = end;
      if (side === 'destination' && !this.sources.has(id)) {
        this.sources.set(
          id,
          new LegacySource(end, context, () => this.#migrations.getDestination(id)),
        );
      } else if (side === 'source' && !this.destinations.has(id)) {
        const hasStarted = before.some(
          (peer) => peer.hasStarted && equalRanges(peer.end.ranges, ranges),
        );
        this.destinations.set(id, new LegacyDestination(end, context, hasStarted));
      }
    }
  }

  /** Overrides the entries of `moved` for slots that this proxy serves on behalf of a legacy migration. */
  moved(moved: readonly MovedSlots[]): readonly MovedSlots[] {
    const own: MovedSlots[] = [...this.#arriving(), ...this.#serving()].map(({ end }) => {
      return { ranges: end.ranges, owner: { kind: 'server', address: end.meta.dstNodeAddress } };
    });
    for (const { end, owner } of this.#cleanups) {
      if (owner !== null) own.push({ ranges: end.ranges, owner });
    }
    const rest = moved.filter(({ ranges }) => !own.some((one) => equalRanges(one.ranges, ranges)));
    return [...rest, ...own];
  }

  /** Adds to the table what the event loops need to know about servers in legacy migrations. */
  shown(table: RoutingTable): RoutingTable {
    const foreign = [...this.#serving(), ...this.#cleanups.filter(({ owner }) => owner !== null)];
    const shared: SharedServer[] = [
      ...this.#arriving().map(({ end }) => ({
        address: end.meta.dstNodeAddress,
        arriving: end.ranges,
        isForeign: false,
      })),
      ...foreign.map(({ end }) => ({
        address: end.meta.dstNodeAddress,
        arriving: [],
        isForeign: true,
      })),
    ];
    if (shared.length === 0) return table;
    const runs = new Map(table.runs);
    for (const { end, servedRun } of foreign) runs.set(end.meta.dstNodeAddress, servedRun);
    return { ...table, shared, runs, hasStrayKeys: table.hasStrayKeys || foreign.length > 0 };
  }

  /**
   * Handles a request from an undermoon 0.6 source. Resolves to false if the source must retry, or `null` if there
   * is no such migration.
   */
  async handle(verb: LegacyVerb, id: string): Promise<boolean | null> {
    const isAccepted = (await this.sources.get(id)?.handleLegacy(verb)) ?? null;
    // Throttle the source, which would otherwise retry a thousand times per second.
    if (isAccepted === false) await pause(this.#context, RETRY_MS);
    return isAccepted;
  }

  /** Resolves to true once clients may access these keys on this server, or to false on timeout. */
  fetch(server: NodeAddress, keys: readonly Buffer[]): Promise<boolean> {
    return new Promise((resolve) => {
      const wait = { isOver: false };
      const cancel = this.#context.clock.after(
        this.#isFailing ? FAILING_MS_MAX : FETCH_MS_MAX,
        () => {
          wait.isOver = true;
          this.#isFailing = true;
          resolve(false);
        },
      );
      const fetchAll = async (): Promise<void> => {
        for (let left = keys; left.length > 0 && !wait.isOver;) {
          const arrived = await Promise.all(left.map((key) => this.#fetchOne(server, key)));
          if (arrived.includes(true)) this.#isFailing = false;
          left = left.filter((_, i) => arrived[i] !== true);
          if (left.length > 0) await pause(this.#context, RETRY_MS);
        }
        cancel();
        resolve(true);
      };
      void fetchAll();
    });
  }

  stop(): void {
    for (const part of [...this.sources.values(), ...this.destinations.values(), ...this.#cleanups])
      part.stop();
  }

  #fetchOne(server: NodeAddress, key: Buffer): Promise<boolean> {
    const slot = keySlot(key, 0, key.length);
    const { slots, localNodes } = this.#migrations.table();
    if (localNodes[slots[slot] ?? -1] !== server) return Promise.resolve(false);
    const source = this.#arriving().find(({ end }) => hasSlot(end.ranges, slot));
    return source?.fetcher?.fetch(key) ?? Promise.resolve(true);
  }

  #arriving(): readonly LegacySource[] {
    return [...this.sources.values()].filter(({ fetcher }) => fetcher !== null);
  }

  #serving(): readonly LegacyDestination[] {
    return [...this.destinations.values()].filter(
      ({ end, servedRun }) => servedRun !== null && this.#migrations.isHandedOver(end.id),
    );
  }
}
