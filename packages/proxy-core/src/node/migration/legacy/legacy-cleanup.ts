import { intersectRanges } from '@undermoon/slots';
import { parseLegacyInfo } from './legacy-protocol.ts';
import type { TaskEnd } from '../task-end.ts';
import { findEntry, withoutSlots } from '../task-record.ts';
import type { MovedSlots } from '../task-routes.ts';
import { toPeerIndex, type RoutingTable } from '../../../routing/routing-table.ts';
import { OWNER_WAIT_MS_MAX, type MigrationContext, pause } from '../migration-context.ts';
import { RecordStore } from '../record-store.ts';
import { sendUmctl, listKeys } from './legacy-access.ts';

const POLL_INTERVAL_MS = 50;
const SETTLE_MS_MAX = 250;
const RETRY_MS = 1000;
const TRIES_MAX = 600;

/** Cleans up for an undermoon 0.6 destination after the migration has left the metadata. */
export class LegacyCleanup {
  readonly end: TaskEnd;
  /** See `LegacyDestination`. */
  readonly servedRun: string | null;
  /** Overrides the owner of the slots, or `null` to follow the metadata. */
  owner: MovedSlots['owner'] | null;
  isOver = false;
  readonly #context: MigrationContext;
  readonly #store: RecordStore;
  /** True if the slots stayed with this proxy. */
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
    if (peers[toPeerIndex(target)]?.address !== this.end.meta.dstProxyAddress) this.owner = null;
    const isMoving = [...(meta?.local ?? []), ...(meta?.peers ?? [])]
      .flatMap((node) => node.slots)
      .some((list) => list.tag.kind !== 'none' && intersectRanges(list.ranges, ranges).length > 0);
    // The record entry now belongs to the new migration.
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
    const until = context.clock.monotonicMs() + OWNER_WAIT_MS_MAX;
    // The destination proxy redirects clients here until it learns of the commit.
    while (!this.isOver && context.clock.monotonicMs() < until && !(await this.#hasNewMetadata()))
      await pause(context, POLL_INTERVAL_MS);
    if (this.owner !== null) {
      // Commands routed through the destination proxy must not overtake those sent directly to its server.
      this.#route({ kind: 'open' });
      await Promise.race([context.settle(server), pause(context, SETTLE_MS_MAX)]);
      this.#route(null);
    }
    for (let tries = 1; !this.isOver && !(await this.#clean()); tries++) {
      if (tries === TRIES_MAX) {
        context.logger.warn(
          { task: this.end.id, node: server },
          'gave up deleting keys left over from a slot migration',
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

  /**
   * Checks that the destination proxy has newer metadata in which the slots are not migrating, and has not joined
   * another cluster.
   */
  async #hasNewMetadata(): Promise<boolean> {
    const { meta, task } = this.end;
    const epoch = await sendUmctl(this.#context, meta.dstProxyAddress, ['GETEPOCH']);
    if (epoch?.type !== 'integer' || epoch.value <= meta.epoch) return false;
    const info = parseLegacyInfo(
      await sendUmctl(this.#context, meta.dstProxyAddress, ['INFO']),
      this.end,
    );
    return info?.isMoving === false && (info.cluster === task.clusterName || info.cluster === '');
  }

  /** Deletes the keys of an aborted transfer and the record entry. Resolves to false if it must be retried. */
  async #clean(): Promise<boolean> {
    const { ranges } = this.end;
    const record = await this.#store.read();
    if (!record.ok || !(await this.#hasNewMetadata())) return false;
    const entry = findEntry(record.value, ranges);
    // If the record and the metadata disagree, keep everything.
    if (entry === null || (entry.state === 'staged') !== this.#isKept) return true;
    const others = record.value.filter((other) => other !== entry).map(({ attempt }) => attempt);
    if (entry.state === 'staged' && !(await this.#sweep(others))) return false;
    return (await this.#store.change((now) => withoutSlots(now, ranges))).ok;
  }

  async #sweep(otherTickets: readonly string[]): Promise<boolean> {
    const server = this.end.meta.dstNodeAddress;
    if (!(await this.#context.endTransfers(server, () => Promise.resolve(otherTickets))))
      return false;
    return listKeys(this.#context, server, this.end.ranges, async (keys, client) => {
      if (keys.length === 0) return !this.isOver;
      // The name lets a later transfer find and kill this connection.
      if (!(await client.request(['CLIENT', 'SETNAME', 'um-copy-leftovers'])).ok) return false;
      if (!(await this.#hasNewMetadata()) || this.isOver || !this.#isKept) return false;
      return (await client.request(['UNLINK', ...keys])).ok;
    });
  }
}
