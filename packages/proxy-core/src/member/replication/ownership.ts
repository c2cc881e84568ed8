// Decides whether the data of a server may be erased. Every flush, every REPLICAOF and every setting that could evict
// keys asks here first. Data belongs to undermoon if
//
// - this proxy has seen the server at work in a shard, or
// - it has the owner mark (owner-mark.ts), which outlasts restarts, or
// - it shares a replication history with the master that is about to replace it, as data from undermoon 0.6 does.
//
// The proof ends when a free server gains keys or is flushed, because another application is then using it.

import { isDeepStrictEqual } from 'node:util';
import {
  type ClusterName,
  describeExistingData,
  type Epoch,
  EPOCH_ZERO,
  type ExistingData,
  type NodeAddress,
  type ReplicationHistory,
} from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import { INTERNAL_DATABASE } from '../../protocol/commit-marker.ts';
import { findInfoField } from '../../protocol/info-field.ts';
import type { MasterUse } from './key-origin.ts';
import { hasMark, type Inventory, type OwnerMark, readInventory, writeMark } from './owner-mark.ts';
import type { PartnerLinks } from './partner-link.ts';
import {
  getHealth,
  getMaster,
  getServerState,
  type NodeAssignment,
  type ObservedRole,
} from './replication.ts';

export interface OwnershipOptions {
  readonly logger: Logger;
  /** False while a write would block the connection. */
  readonly mayWrite: () => boolean;
  readonly getMasterUse: (master: NodeAddress, freeUntil: Epoch) => MasterUse;
  readonly partners: PartnerLinks;
  readonly reportedServers?: ReadonlySet<NodeAddress>;
}

/** What `DataGuard` has concluded about a server. */
interface GuardState {
  readonly runId: string | null;
  readonly servableRunId: string | null | undefined;
  readonly mustReset: boolean;
}

/** The mark that one process should have. It may have failed to store it, or have evicted it. */
type RememberedMark = Pick<Inventory, 'runId' | 'mark'>;

const HAS_DATA = /^(?:db\d+:keys=|number_of_libraries:[1-9]|loading:1)/m;

/** Knows whose data one server has. */
export class Ownership {
  /** What the last check has found on a free server, or what keeps a server out of its shard. */
  existingData: ExistingData | undefined;
  readonly #client: RedisControlClient;
  readonly #options: OwnershipOptions;
  #desired: NodeAssignment;
  /** True from when the server was accepted into its cluster until it leaves, even if it restarts. */
  #isAdmitted: boolean;
  #hasBeenFree: boolean;
  #remembered: RememberedMark | null = null;
  /** The state of a master when its mark was last known to exist. */
  #marked = { stamp: '', internalKeyCount: 0 };

  constructor(first: NodeAssignment, client: RedisControlClient, options: OwnershipOptions) {
    this.#desired = first;
    this.#client = client;
    this.#options = options;
    this.#hasBeenFree = first.clusterName === null;
    // Under a coordinator of undermoon 0.6.2, there are neither records nor marks.
    const isRecorded = ['in-sync', 'lagging'].includes(getServerState(first));
    this.#isAdmitted = !this.#hasBeenFree && (first.leaseMs === null || isRecorded);
  }

  /** True if the server is left alone because of `existingData`. */
  get isRefused(): boolean {
    const kind = this.existingData?.kind;
    return kind === 'foreign' || (kind === 'unreleased' && this.#desired.clusterName !== null);
  }

  setDesired(entry: NodeAssignment): void {
    const { clusterName } = entry;
    if (clusterName !== this.#desired.clusterName) this.existingData = undefined;
    this.#desired = entry;
    if (clusterName !== null) return;
    this.#hasBeenFree = true;
    this.#isAdmitted = false;
    this.#marked.stamp = '';
  }

  /** Records that the data of this process belongs to its cluster from now on. */
  admit(runId: string | null): void {
    const { clusterName: cluster } = this.#desired;
    if (cluster === null) return;
    this.#isAdmitted = true;
    this.existingData = undefined;
    // This is only read once the server has left.
    this.#remembered = { runId, mark: { cluster, isReleased: true, limits: [] } };
  }

  /** Checks the server's current data. Resolves to false if that must be kept, or cannot be read. */
  async mayErase(): Promise<boolean> {
    if (this.#isAdmitted) return true;
    const desired = this.#desired;
    const inventory = await this.#read(this.#client);
    if (typeof inventory === 'string') return false;
    const data = toExistingData(desired.nodeAddress, inventory);
    const use = data?.cluster === desired.clusterName ? this.#getUse() : 'new';
    const isRefused =
      data?.kind === 'foreign'
        ? !(await this.#isUnmarkedCopy(inventory))
        : use === 'owner' || (data !== undefined && this.#mayBeFromLostCluster(data));
    if (this.#desired !== desired || use === 'unknown') return false;
    this.#report(isRefused || desired.clusterName === null ? data : undefined);
    return !isRefused;
  }

  /** Checks whether the server has data to keep that is not from its cluster. Resolves to `null` if that is unknown. */
  async hasOtherData(): Promise<boolean | null> {
    const inventory = await this.#read(this.#client);
    if (typeof inventory === 'string') return null;
    const data = toExistingData(this.#desired.nodeAddress, inventory);
    return data !== undefined && data.cluster !== this.#desired.clusterName;
  }

  /** Returns an up-to-date `existingData`. It uses the given connection, and changes nothing. */
  async inspect(client: RedisControlClient): Promise<ExistingData | undefined> {
    const { clusterName, nodeAddress } = this.#desired;
    if (clusterName !== null && !this.isRefused) return undefined;
    return toExistingData(nodeAddress, await this.#read(client));
  }

  /** Keeps the proof up to date after a check of the server. `info` is the text of its INFO. */
  async observe(observed: ObservedRole, info: string, guard: GuardState): Promise<void> {
    const { clusterName, role, leaseMs } = this.#desired;
    if (clusterName === null) return observed.kind === 'master' ? this.#watchFree(info) : undefined;
    const { runId, servableRunId = runId, mustReset } = guard;
    const hasRole = ['ok', 'link-down'].includes(getHealth(this.#desired, observed));
    const isWorking = hasRole && !mustReset && servableRunId === runId;
    if (isWorking || this.#isAdmitted) this.admit(runId);
    if (isWorking && role === 'master' && leaseMs !== null && runId !== null)
      await this.#markMaster(clusterName, info);
  }

  /** Writes the mark of a serving master, and again whenever its INFO shows that it may have been evicted or flushed. */
  async #markMaster(cluster: ClusterName, info: string): Promise<void> {
    const stamp = `${cluster} ${findInfoField(info, 'run_id')} ${findInfoField(info, 'evicted_keys')}`;
    const keyspace = findInfoField(info, `db${INTERNAL_DATABASE}`) ?? '';
    const count = Number(/\d+/.exec(keyspace)?.[0] ?? 0);
    const mayBeGone = stamp !== this.#marked.stamp || count < this.#marked.internalKeyCount;
    const mark = { cluster, isReleased: false, limits: [] };
    // A needless write would move the replication offset, and block this connection during a CLIENT PAUSE.
    const isDue = mayBeGone && (count === 0 || !(await hasMark(this.#client, mark)));
    if (isDue && !(await writeMark(this.#client, mark, this.#options.mayWrite))) return;
    this.#marked = { stamp, internalKeyCount: Math.max(1, count) };
  }

  /** Stores the current counts of a free master in its mark, or deletes the mark if another application has used the server. */
  async #watchFree(info: string): Promise<void> {
    const desired = this.#desired;
    if (!HAS_DATA.test(info)) {
      this.#remembered = null;
      return this.#report(undefined);
    }
    const stored = await readInventory(this.#client);
    if (typeof stored === 'string' || this.#desired !== desired) return;
    const inventory = withRemembered(stored, this.#remembered);
    const valid = findValidMark(inventory);
    const mark = valid && { ...valid, limits: inventory.counts, runId: stored.runId };
    this.#remembered = { runId: stored.runId, mark };
    this.#report(toExistingData(desired.nodeAddress, inventory));
    if (stored.mark !== null && !isDeepStrictEqual(mark, stored.mark))
      await writeMark(this.#client, mark, this.#options.mayWrite);
  }

  async #read(client: RedisControlClient): ReturnType<typeof readInventory> {
    const remembered = this.#remembered;
    const stored = await readInventory(client);
    return typeof stored === 'string' ? stored : withRemembered(stored, remembered);
  }

  /** Only the broker knows whether another cluster still exists, so it must have placed the server knowingly. */
  #mayBeFromLostCluster({ server, cluster }: ExistingData): boolean {
    const { clusterName, leaseMs } = this.#desired;
    if (clusterName === null || leaseMs === null || cluster === clusterName) return false;
    return this.#options.reportedServers?.has(server) !== true;
  }

  /** Recognizes a member whose data is older than the mark, or that cannot store one, after its proxy has restarted. */
  async #isUnmarkedCopy({ runId, history }: Inventory): Promise<boolean> {
    if (this.#hasBeenFree) return false;
    if (runId === null) return getServerState(this.#desired) !== 'untracked';
    const master = getMaster(this.#desired);
    const info =
      master && (await this.#options.partners.get(master)?.fetchStatus(master.nodeAddress));
    const masterIds = listIds(info?.status?.history ?? null);
    return listIds(history).some((id) => masterIds.includes(id));
  }

  /**
   * A master is emptied while it owns slots only if its shard is recreated or its cluster is new. In the second case,
   * unreleased data under the same name is from a cluster that the broker has lost.
   */
  #getUse(): MasterUse {
    const { role, nodeAddress, sync } = this.#desired;
    if (role !== 'master' || sync?.isRecreated === true) return 'new';
    return this.#options.getMasterUse(nodeAddress, EPOCH_ZERO);
  }

  #report(data: ExistingData | undefined): void {
    const wasRefused = this.isRefused;
    this.existingData = data;
    if (data === undefined || wasRefused || !this.isRefused) return;
    const fields = { node: data.server, reason: describeExistingData(data) };
    this.#options.logger.warn(
      fields,
      'not using a Redis server, because that would erase its data',
    );
  }
}

/** Describes what a server holds. Returns `undefined` if it is empty, or a cluster has released its data. */
export function toExistingData(
  server: NodeAddress,
  inventory: Inventory | 'loading' | 'unknown',
): ExistingData | undefined {
  if (typeof inventory === 'string')
    return { server, kind: inventory, keyCount: 0, libraryCount: 0 };
  const [keyCount, libraryCount] = inventory.counts;
  const mark = findValidMark(inventory);
  if (keyCount + libraryCount === 0 || mark?.isReleased === true) return undefined;
  const kind = mark === null ? 'foreign' : 'unreleased';
  return { server, kind, keyCount, libraryCount, cluster: mark?.cluster };
}

function findValidMark({ mark, counts }: Inventory): OwnerMark | null {
  return counts.every((count, index) => count <= (mark?.limits[index] ?? count)) ? mark : null;
}

function withRemembered(stored: Inventory, remembered: RememberedMark | null): Inventory {
  if (remembered === null) return stored;
  if (remembered.runId === stored.runId) return { ...stored, mark: remembered.mark };
  // A server that was down when it left its cluster could not record that.
  const { mark } = stored;
  const isReleased =
    remembered.mark?.isReleased === true && remembered.mark.cluster === mark?.cluster;
  return mark !== null && isReleased ? { ...stored, mark: { ...mark, isReleased } } : stored;
}

function listIds(history: ReplicationHistory | null): string[] {
  return [history?.id, history?.older?.id].filter((id) => id !== undefined);
}
