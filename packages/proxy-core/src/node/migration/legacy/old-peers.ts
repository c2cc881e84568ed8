import type { NodeAddress } from '@undermoon/cluster-meta';
import { equalRanges, hasSlot, keySlot } from '@undermoon/slots';
import type { TaskEnd } from '../task-end.ts';
import type { MovedSlots } from '../task-routes.ts';
import type { RoutingTable, SharedServer } from '../../../routing/routing-table.ts';
import { type MigrationContext, pause } from '../migration-context.ts';
import type { MigrationDestination } from '../migration-destination.ts';
import { OldAftermath } from './old-aftermath.ts';
import { OldDestination } from './old-destination.ts';
import { OldSource, type OldVerb } from './old-source.ts';

/** How long commands wait for their keys: enough to replace the source's proxy. */
const FETCH_MS_MAX = 3000;
/** The same while no key comes at all, because commands for other slots of the server wait behind them. */
const FAILING_MS_MAX = 100;
const RETRY_MS = 20;

interface Migrations {
  readonly destinationOf: (id: string) => MigrationDestination | undefined;
  /** Whether the source beside this proxy has handed the slots over. */
  readonly isGiven: (id: string) => boolean;
  /** The routing table of the event loops. */
  readonly table: () => RoutingTable;
}

/** The other ends of this proxy's migrations, each of which may turn out to be a proxy of undermoon 0.6. */
export class OldPeers {
  /** By the id of the migration. */
  readonly sources: Map<string, OldSource> = new Map();
  readonly destinations: Map<string, OldDestination> = new Map();
  readonly #context: MigrationContext;
  readonly #migrations: Migrations;
  #aftermaths: OldAftermath[] = [];
  #isFailing = false;

  constructor(context: MigrationContext, migrations: Migrations) {
    this.#context = context;
    this.#migrations = migrations;
  }

  /** Has to be called while the sources of the metadata before are still there. */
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
      if (!peer.isOld || this.destinations.has(peer.end.id)) continue;
      this.#aftermaths.push(
        new OldAftermath(peer.end, serving.includes(peer) ? peer.servedRun : null, context),
      );
    }
    for (const aftermath of this.#aftermaths) aftermath.onTable(table);
    this.#aftermaths = this.#aftermaths.filter(({ isOver }) => !isOver);
    for (const end of ends) {
      const { id, side, ranges } = end;
      if (side === 'destination' && !this.sources.has(id)) {
        this.sources.set(id, new OldSource(end, context, () => this.#migrations.destinationOf(id)));
      } else if (side === 'source' && !this.destinations.has(id)) {
        const isBegun = before.some((peer) => peer.isBegun && equalRanges(peer.end.ranges, ranges));
        this.destinations.set(id, new OldDestination(end, context, isBegun));
      }
    }
  }

  /** Puts the slots that are served here in the place of what `moved` says about them. */
  moved(moved: readonly MovedSlots[]): readonly MovedSlots[] {
    const own: MovedSlots[] = [...this.#arriving(), ...this.#serving()].map(({ end }) => {
      return { ranges: end.ranges, owner: { kind: 'server', address: end.meta.dstNodeAddress } };
    });
    for (const { end, owner } of this.#aftermaths) {
      if (owner !== null) own.push({ ranges: end.ranges, owner });
    }
    const rest = moved.filter(({ ranges }) => !own.some((one) => equalRanges(one.ranges, ranges)));
    return [...rest, ...own];
  }

  /** Adds what event loops have to know about the servers of such slots. */
  shown(table: RoutingTable): RoutingTable {
    const foreign = [...this.#serving(), ...this.#aftermaths.filter(({ owner }) => owner !== null)];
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

  /** Answers a source of 0.6. False: it has to ask again. Null: there is no such migration. */
  async answer(verb: OldVerb, id: string): Promise<boolean | null> {
    const isAgreed = (await this.sources.get(id)?.answerOld(verb)) ?? null;
    // It would ask a thousand times a second.
    if (isAgreed === false) await pause(this.#context, RETRY_MS);
    return isAgreed;
  }

  /** Resolves with true when clients may use these keys at this server, and with false when that takes too long. */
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
      const insist = async (): Promise<void> => {
        for (let left = keys; left.length > 0 && !wait.isOver;) {
          const arrived = await Promise.all(left.map((key) => this.#fetchOne(server, key)));
          if (arrived.includes(true)) this.#isFailing = false;
          left = left.filter((_, i) => arrived[i] !== true);
          if (left.length > 0) await pause(this.#context, RETRY_MS);
        }
        cancel();
        resolve(true);
      };
      void insist();
    });
  }

  stop(): void {
    for (const part of [
      ...this.sources.values(),
      ...this.destinations.values(),
      ...this.#aftermaths,
    ])
      part.stop();
  }

  #fetchOne(server: NodeAddress, key: Buffer): Promise<boolean> {
    const slot = keySlot(key, 0, key.length);
    const { slots, localNodes } = this.#migrations.table();
    if (localNodes[slots[slot] ?? -1] !== server) return Promise.resolve(false);
    const source = this.#arriving().find(({ end }) => hasSlot(end.ranges, slot));
    return source?.fetcher?.fetch(key) ?? Promise.resolve(true);
  }

  #arriving(): readonly OldSource[] {
    return [...this.sources.values()].filter(({ fetcher }) => fetcher !== null);
  }

  #serving(): readonly OldDestination[] {
    return [...this.destinations.values()].filter(
      ({ end, servedRun }) => servedRun !== null && this.#migrations.isGiven(end.id),
    );
  }
}
