// The charts of a cluster are kept in the memory of some of its proxies. That works with every storage, and does not
// wear it out. A broker may have no disk of its own.
import type { NodeAccess, ProxyStatus } from '@undermoon/admin';
import { withProbe } from '@undermoon/admin/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';

import type { ClusterHistory } from './history.ts';

const COPY_COUNT = 2;
/** More proxies are read than written, because those that have a copy change when one fails or returns. */
const READ_COUNT = 8;

interface SyncState {
  /** The proxies whose copy, or lack of one, has been read. */
  readonly read: Set<string>;
  savedAt: number;
}

/** Saves each history to proxies, and never to one whose own copy has not been added to that history yet. */
export class ChartStore {
  readonly #access: NodeAccess;
  readonly #states = new WeakMap<ClusterHistory, SyncState>();

  constructor(access: NodeAccess) {
    this.#access = access;
  }

  /** Saves at most once per `intervalMs`. `members` are the proxies that report that they belong to the cluster. */
  async sync(
    history: ClusterHistory,
    members: readonly Pick<ProxyStatus, 'address'>[],
    intervalMs: number,
  ): Promise<void> {
    const state = this.#states.get(history) ?? { read: new Set(), savedAt: performance.now() };
    this.#states.set(history, state);
    const addresses = members.slice(0, READ_COUNT).map(({ address }) => address);
    const unread = addresses.filter((address) => !state.read.has(address));
    const copies = await this.#send(unread);
    history.restore(copies.filter((copy) => copy !== null));
    for (const [index, address] of unread.entries())
      if (copies[index] !== null) state.read.add(address);
    if (performance.now() - state.savedAt < intervalMs) return;
    const targets = addresses.filter((address) => state.read.has(address));
    await this.#send(targets.slice(0, COPY_COUNT), history.save());
    state.savedAt = performance.now();
  }

  #send(addresses: readonly NodeAddress[], ...args: string[]): Promise<(string | null)[]> {
    return Promise.all(
      addresses.map((address) =>
        withProbe(address, this.#access, (probe) => probe.queryText('UMCTL', 'CHARTS', ...args)),
      ),
    );
  }
}
