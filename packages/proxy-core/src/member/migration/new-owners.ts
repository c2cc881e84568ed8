// CLUSTER SLOTS lists only proxies that have slots, and third parties learn of a handover from the broker's commit. A
// client that has followed MOVED to a new proxy asks any other for the topology. If that omits the new proxy, ioredis
// closes its connection there and resends the commands in flight, which repeats and reorders writes. So a proxy first
// asks the destinations that it would omit. Routing does not depend on their answers.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { getOrCreate } from '@undermoon/runtime';
import { parseRanges, type SlotRanges, subtractRanges } from '@undermoon/slots';
import { findSlotOwners } from '../../control/cluster-view.ts';
import { withMovedSlots } from '../../routing/moved-slots.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import { type PeerAccess, ProxyCalls } from '../../sockets/proxy-calls.ts';

/** Two calls in a row must fit well within the second that ioredis allows for the topology. */
const TIMEOUT_MS = 300;

interface Handover {
  readonly ranges: SlotRanges;
  readonly to: NodeAddress;
}

/** Finds the proxies that have taken their first slots before the metadata shows it. */
export class NewOwners {
  readonly #self: NodeAddress;
  readonly #calls: ProxyCalls;
  /** For each table, the one that also has the handovers found so far. */
  readonly #shown = new WeakMap<RoutingTable, RoutingTable>();
  /** The round of questions under way, and the next, which all who arrive meanwhile share. */
  #running: Promise<void> = Promise.resolve();
  #next: Promise<void> | null = null;
  readonly #getTable: () => RoutingTable;

  constructor({ clock, peers, announceAddress }: PeerAccess, getTable: () => RoutingTable) {
    this.#self = announceAddress;
    this.#calls = new ProxyCalls(clock, TIMEOUT_MS, peers);
    this.#getTable = getTable;
  }

  /** The table that clients are shown. */
  get table(): RoutingTable {
    const table = this.#getTable();
    return this.#shown.get(table) ?? table;
  }

  /** Resolves once `table` has every new proxy that had slots at this call. Returns `null` if it does already. */
  refresh(): Promise<void> | null {
    if (this.#listOmitted().length === 0) return null;
    return (this.#next ??= this.#running.then(() => {
      this.#next = null;
      return (this.#running = this.#ask());
    }));
  }

  /** Called with new metadata. */
  onTable({ migrations }: RoutingTable): void {
    if (migrations.length === 0) this.stop();
  }

  stop(): void {
    this.#calls.retain([]);
  }

  #listOmitted(): Handover[] {
    const { table } = this;
    if (table.migrations.length === 0) return [];
    const { addresses } = findSlotOwners(table, this.#self);
    return table.migrations.flatMap(({ ranges, tag }) => {
      const to = tag.kind === 'migrating' ? tag.meta.dstProxyAddress : this.#self;
      return to === this.#self || addresses.has(to) ? [] : { ranges, to };
    });
  }

  async #ask(): Promise<void> {
    const table = this.#getTable();
    const replies = new Map<NodeAddress, Promise<SlotRanges>>();
    await Promise.all(
      this.#listOmitted().map(async ({ ranges, to }) => {
        const owned = await getOrCreate(replies, to, () => this.#fetchOwnSlots(to));
        if (subtractRanges(ranges, owned).length > 0) return;
        const moved = { ranges, owner: { kind: 'proxy', address: to } } as const;
        this.#shown.set(table, withMovedSlots(this.#shown.get(table) ?? table, [moved]));
      }),
    );
    // The answers were about a table that has been replaced since.
    if (this.#getTable() !== table) await this.#ask();
  }

  /** Returns no slots for a proxy that does not answer, to which clients cannot be connected either. */
  async #fetchOwnSlots(proxy: NodeAddress): Promise<SlotRanges> {
    const reply = await this.#calls.call(proxy, ['CLUSTER', 'NODES']);
    const lines = (reply.ok ? (getReplyText(reply.value) ?? '') : '').split('\n');
    const fields = lines.find((line) => line.includes(' myself,'))?.split(' ') ?? [];
    return parseRanges(fields.slice(8).join(' ')) ?? [];
  }
}
