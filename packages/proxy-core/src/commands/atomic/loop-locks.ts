// One event loop's part in taking and ending a lock. See `event-loop/key-locks.ts`.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { KeyLock } from '../../event-loop/key-locks.ts';
import type { LoopRequest } from '../../event-loop/loop-request.ts';
import type { LoopServers } from './local-host.ts';

export class LoopLocks {
  readonly #servers: LoopServers;
  /** The servers for which a pause has been requested. */
  readonly #pausing = new Set<NodeAddress>();

  constructor(servers: LoopServers) {
    const { cluster } = servers;
    this.#servers = servers;
    cluster.loop.keyLocks.requestPause = (server) => {
      if (this.#pausing.has(server)) return;
      this.#pausing.add(server);
      cluster.loops.query({ kind: 'pause-locks', server }, () => this.#pausing.delete(server));
    };
  }

  /** Adds locks, and calls `callback` once no command that they forbid can run any more. */
  add({ server, locks }: LoopRequest<'lock'>, callback: () => void): void {
    const { loop, dedicated } = this.#servers.cluster;
    const connections = this.#servers.listConnections(server);
    const blocked = dedicated.listBlocked(server);
    // Commands that have passed the check at dispatch would otherwise stall their connections.
    for (const connection of connections)
      if (connection.options.ignoresLocks !== true) connection.flushTurn();
    const { marks } = this.#servers.gates.get(server).unconfirmed;
    const busy = connections.filter(
      ({ sentCount, options }) => sentCount > 0 && options.ignoresLocks !== true,
    );
    let pendingCount = 1;
    const finish = (): unknown => --pendingCount === 0 && callback();
    const added = locks.map(([number, scope]) => {
      const lock = new KeyLock(server, marks, scope, loop.runningMs);
      loop.keyLocks.add(number, lock);
      return lock;
    });
    for (const lock of added) {
      for (const connection of busy) if (connection.locks.whenUnused(lock, finish)) pendingCount++;
      for (const { connection, holder } of blocked) {
        let isFinished = false;
        const finishOnce = (): void => {
          if (isFinished) return;
          isFinished = true;
          finish();
        };
        if (!connection.locks.whenUnused(lock, finishOnce)) continue;
        pendingCount++;
        holder.onLock?.(lock, finishOnce);
      }
    }
    finish();
  }

  remove({ numbers }: LoopRequest<'unlock'>): void {
    const { loop } = this.#servers.cluster;
    for (const number of numbers) loop.keyLocks.remove(number);
    loop.output.flush();
  }

  onRelocked({ server, tenure }: LoopRequest<'relocked'>): void {
    const { loop } = this.#servers.cluster;
    this.#servers.gates.get(server).markRelocked(tenure);
    loop.keyLocks.wake();
    loop.output.flush();
  }

  onTenureEnded({ server, hadLocks }: LoopRequest<'tenure-ended'>): void {
    this.#servers.gates.get(server).clearRelocked(hadLocks);
  }
}
