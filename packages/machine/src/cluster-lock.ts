import { getErrorMessage } from '@undermoon/runtime';

import { LONG_WAIT_MS, succeeds, type Condition } from './host.ts';
import { ETCD_PREFIX, type Machine } from './machine.ts';

const TTL_SECONDS = 30;
const RENEWAL_MS = 5000;

/** A key in etcd with a lease. Its value is the holder's address, so a repeated command takes it over at once. */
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

  /** Returns what it has to wait for. It does not hold the lock meanwhile, since the repair may need it. */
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

  /** The lease expires if the command is suspended or cut off. Another machine may then have gone ahead. */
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
