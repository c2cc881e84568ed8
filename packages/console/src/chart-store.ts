// The charts of a cluster are kept in the memory of some of its proxies. That works with every storage, and does not
// wear it out. A broker may have no disk of its own.
import { withProbe, type NodeAccess, type ProxyStatus } from '@undermoon/admin';

import type { ClusterHistory } from './history.ts';

const COPY_COUNT = 2;
/** More proxies are read than written, because those that have a copy change when one fails or returns. */
const READ_COUNT = 8;

/** Restores each history once, and from then on saves it. */
export class ChartStore {
  readonly #access: NodeAccess;
  readonly #syncedAt = new WeakMap<ClusterHistory, number>();

  constructor(access: NodeAccess) {
    this.#access = access;
  }

  /** Saves at most once per `intervalMs`. `members` are the proxies that report that they belong to the cluster. */
  async sync(
    history: ClusterHistory,
    members: readonly ProxyStatus[],
    intervalMs: number,
  ): Promise<void> {
    const send = (count: number, ...args: string[]): Promise<(string | null)[]> =>
      Promise.all(
        members
          .slice(0, count)
          .map(({ address }) =>
            withProbe(address, this.#access, (probe) =>
              probe.queryText('UMCTL', 'CHARTS', ...args),
            ),
          ),
      );
    const syncedAt = this.#syncedAt.get(history);
    if (syncedAt === undefined) {
      const copies = (await send(READ_COUNT)).filter((copy) => copy !== null);
      // Saving now could overwrite a copy that has not been read.
      if (copies.length === 0) return;
      history.restore(copies);
    } else if (performance.now() - syncedAt < intervalMs) return;
    else await send(COPY_COUNT, history.save());
    this.#syncedAt.set(history, performance.now());
  }
}
