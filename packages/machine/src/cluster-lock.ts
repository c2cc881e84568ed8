import { getErrorMessage } from '@undermoon/runtime';

import { LONG_WAIT_MS, succeeds, type Condition } from './host.ts';
import { ETCD_PREFIX, type Machine } from './machine.ts';

const TTL_SECONDS = 30;
const RENEWAL_MS = 5000;

/**
 * A lock that the machines share, stored as an etcd key with a lease. The value is the holder's address, so a command
 * that is repeated on that machine takes the lock over at once.
 */
export class ClusterLock {
  readonly #machine: Machine;
  readonly #name: string;
  readonly #activity: string;
  readonly #findBlocker: Condition;
  #lease: string | null = null;
  #stopRenewing: (() => void) | undefined;

  /**
   * @param activity What its holder is doing, such as `restarting`.
   * @param findBlocker Runs under the lock.
   */
  constructor(machine: Machine, name: string, activity: string, findBlocker: Condition) {
    this.#machine = machine;
    this.#name = name;
    this.#activity = activity;
    this.#findBlocker = findBlocker;
  }

  /**
   * Tries to take the lock, and returns `null` or the reason to wait. It releases the lock if `findBlocker` finds a
   * problem, because the command that repairs it may need the lock.
   */
  async acquire(): Promise<string | null> {
    const machine = this.#machine;
    const { address } = machine.state;
    await this.release();
    await machine.listMembers();
    const lease = await machine.withEtcd((etcd) => etcd.grantLease(TTL_SECONDS));
    this.#lease = lease;
    this.#stopRenewing = machine.host.system.repeat(RENEWAL_MS, () => void this.#renew());
    const key = ETCD_PREFIX + this.#name;
    const holder = await machine.withEtcd((etcd) => etcd.claim(key, address, lease));
    const blocker =
      holder === address
        ? await this.#findBlocker().catch(getErrorMessage)
        : `${holder} is ${this.#activity}`;
    if (blocker !== null) await this.release();
    return blocker;
  }

  /**
   * Checks that the lock is still held, and otherwise waits to take it again. Its lease expires if the command is
   * suspended or cut off from etcd.
   */
  async confirm(): Promise<void> {
    const { host } = this.#machine;
    if (host.isDryRun || (await this.#renew()) > 0) return;
    await host.retry(`take the ${this.#name} lock again`, () => this.acquire(), LONG_WAIT_MS);
  }

  async release(): Promise<void> {
    const lease = this.#lease;
    this.#lease = null;
    this.#stopRenewing?.();
    if (lease !== null) await succeeds(this.#machine.withEtcd((etcd) => etcd.revokeLease(lease)));
  }

  #renew(): Promise<number> {
    return this.#machine.withEtcd((etcd) => etcd.keepAlive(this.#lease ?? '0')).catch(() => 0);
  }
}
