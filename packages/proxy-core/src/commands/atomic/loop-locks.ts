// One event loop's part in taking and ending a lock. See `event-loop/key-locks.ts`.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { KeyLock } from '../../event-loop/key-locks.ts';
import type { LoopRequest } from '../../event-loop/loop-request.ts';
import type { LoopServers } from './local-host.ts';

export class LoopLocks {
  readonly #servers: LoopServers;
  /** The servers for which a pause has been requested. */
  readonly #pausing = new Set<NodeAddress>();
  /** The locks that forbid a command which is under way, with the callback of `whenDrained`. */
  readonly #draining = new Map<number, (() => void) | null>();

  constructor(servers: LoopServers) {
    const { cluster } = servers;
    this.#servers = servers;
    cluster.loop.keyLocks.requestPause = (server) => {
      if (this.#pausing.has(server)) return;
      this.#pausing.add(server);
      cluster.loops.query({ kind: 'pause-locks', server }, () => this.#pausing.delete(server));
    };
  }

  /** Adds locks, and returns the numbers of those that forbid a command which can still run. */
  add({ server, locks }: LoopRequest<'lock'>): number[] {
    const { loop, dedicated } = this.#servers.cluster;
    const connections = this.#servers.listConnections(server);
    const blocked = dedicated.listBlocked(server);
    // Commands that have passed the check at dispatch would otherwise stall their connections.
    for (const connection of connections) {
      if (connection.options.ignoresLocks === true) continue;
      connection.flushTurn();
      connection.locks.admitNoticed();
    }
    const { marks } = this.#servers.gates.get(server).unconfirmed;
    const busy = connections.filter((each) => each.locks.isBusy);
    const added = locks.map(([number, scope]) => {
      const lock = new KeyLock(server, marks, scope, loop.runningMs);
      loop.keyLocks.add(number, lock);
      return [number, lock] as const;
    });
    if (busy.length + blocked.length === 0) return [];
    for (const [number, lock] of added) {
      const pending = new Set<object>([lock]);
      const finish = (each: object): void => {
        if (!pending.delete(each) || pending.size > 0) return;
        const callback = this.#draining.get(number);
        this.#draining.delete(number);
        callback?.();
      };
      for (const connection of busy)
        if (connection.locks.whenUnused(lock, () => finish(connection))) pending.add(connection);
      for (const { connection, holder } of blocked) {
        if (!connection.locks.whenUnused(lock, () => finish(connection))) continue;
        pending.add(connection);
        holder.onLock?.(lock, () => finish(connection));
      }
      pending.delete(lock);
      if (pending.size > 0) this.#draining.set(number, null);
    }
    return added.map(([number]) => number).filter((number) => this.#draining.has(number));
  }

  /** Calls `callback` once no command that a lock forbids can run any more. */
  whenDrained({ number }: LoopRequest<'await-lock'>, callback: () => void): void {
    if (this.#draining.has(number)) this.#draining.set(number, callback);
    else callback();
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
