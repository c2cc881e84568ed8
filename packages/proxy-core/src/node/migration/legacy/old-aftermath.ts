import { intersectRanges } from '@undermoon/slots';
import { parseOldInfo } from './old-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import { entryOf, withoutSlots } from '../task-record.ts';
import type { MovedSlots } from '../task-routes.ts';
import { peerIndexOf, type RoutingTable } from '../../../routing/routing-table.ts';
import { DOUBT_MS_MAX, type MigrationContext, pause } from '../migration-context.ts';
import { RecordStore } from '../record-store.ts';
import { askProxy, listKeys } from './old-access.ts';

const LOOK_MS = 50;
const SETTLE_MS_MAX = 250;
const RETRY_MS = 1000;
const TRIES_MAX = 600;

/** What is left to do for a destination of undermoon 0.6 when the metadata has the migration no more. */
export class OldAftermath {
  readonly end: TaskEnd;
  /** See `OldDestination`. */
  readonly servedRun: string | null;
  /** Who serves the slots; null: whoever the metadata says. */
  owner: MovedSlots['owner'] | null;
  isOver = false;
  readonly #context: MigrationContext;
  readonly #store: RecordStore;
  /** Whether the slots have stayed with this proxy. */
  #isKept = false;

  constructor(end: TaskEnd, servedRun: string | null, context: MigrationContext) {
    const address = end.meta.dstNodeAddress;
    this.end = end;
    this.servedRun = servedRun;
    this.owner = servedRun === null ? null : { kind: 'server', address };
    this.#context = context;
    this.#store = new RecordStore(address, context, () => undefined);
    setImmediate(() => void this.#run());
  }

  onTable({ meta, slots, peers }: RoutingTable): void {
    const { ranges } = this.end;
    const target = slots[ranges[0]?.[0] ?? 0] ?? -1;
    this.#isKept = target >= 0;
    if (peers[peerIndexOf(target)]?.address !== this.end.meta.dstProxyAddress) this.owner = null;
    const isMoving = [...(meta?.local ?? []), ...(meta?.peers ?? [])]
      .flatMap((node) => node.slots)
      .some((list) => list.tag.kind !== 'none' && intersectRanges(list.ranges, ranges).length > 0);
    // The record belongs to that move now.
    if (isMoving) this.stop();
  }

  stop(): void {
    this.isOver = true;
    this.owner = null;
    this.#store.close();
  }

  async #run(): Promise<void> {
    const context = this.#context;
    const server = this.end.meta.dstNodeAddress;
    const until = context.clock.monotonicMs() + DOUBT_MS_MAX;
    // Until that proxy has heard of the commit it sends clients here.
    while (!this.isOver && context.clock.monotonicMs() < until && !(await this.#hasHeard()))
      await pause(context, LOOK_MS);
    if (this.owner !== null) {
      // Commands that go through that proxy must not overtake those that went straight to its server.
      this.#route({ kind: 'open' });
      await Promise.race([context.settle(server), pause(context, SETTLE_MS_MAX)]);
      this.#route(null);
    }
    for (let tries = 1; !this.isOver && !(await this.#clean()); tries++) {
      if (tries === TRIES_MAX) {
        context.logger.warn(
          { task: this.end.id, node: server },
          'what a move of slots has left in a server was not deleted',
        );
        break;
      }
      await pause(context, RETRY_MS);
    }
    this.stop();
  }

  #route(owner: MovedSlots['owner'] | null): void {
    this.owner = owner;
    if (!this.isOver) this.#context.onRoutes();
  }

  /** Whether that proxy has later metadata in which the slots do not move, and has not gone to another cluster. */
  async #hasHeard(): Promise<boolean> {
    const { meta, task } = this.end;
    const epoch = await askProxy(this.#context, meta.dstProxyAddress, ['GETEPOCH']);
    if (epoch?.type !== 'integer' || epoch.value <= meta.epoch) return false;
    const info = parseOldInfo(
      await askProxy(this.#context, meta.dstProxyAddress, ['INFO']),
      this.end,
    );
    return info?.isMoving === false && (info.cluster === task.clusterName || info.cluster === '');
  }

  /** Deletes the keys of a copy that was given up, and the entry in the record. False: it has to be tried again. */
  async #clean(): Promise<boolean> {
    const { ranges } = this.end;
    const record = await this.#store.read();
    if (!record.ok || !(await this.#hasHeard())) return false;
    const entry = entryOf(record.value, ranges);
    // Where the record and the metadata disagree, everything is kept.
    if (entry === null || (entry.state === 'staged') !== this.#isKept) return true;
    const others = record.value.filter((other) => other !== entry).map(({ attempt }) => attempt);
    if (entry.state === 'staged' && !(await this.#sweep(others))) return false;
    return (await this.#store.change((now) => withoutSlots(now, ranges))).ok;
  }

  async #sweep(otherTickets: readonly string[]): Promise<boolean> {
    const server = this.end.meta.dstNodeAddress;
    if (!(await this.#context.endCopies(server, () => Promise.resolve(otherTickets)))) return false;
    return listKeys(this.#context, server, this.end.ranges, async (keys, client) => {
      if (keys.length === 0) return !this.isOver;
      // With this name a later copy ends it.
      if (!(await client.request(['CLIENT', 'SETNAME', 'um-copy-leftovers'])).ok) return false;
      if (!(await this.#hasHeard()) || this.isOver || !this.#isKept) return false;
      return (await client.request(['UNLINK', ...keys])).ok;
    });
  }
}
