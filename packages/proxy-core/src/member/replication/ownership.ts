// Decides whether the data of a server may be erased. Every flush, every REPLICAOF and every setting that could evict
// keys asks here first. Data belongs to undermoon if
//
// - this proxy has seen the server at work in a shard, or
// - the broker has recorded it as in sync, and it has not left that shard since, or
// - it has the owner mark (owner-mark.ts), which outlasts restarts, or
// - it shares a replication history with the master that is about to replace it, as data from undermoon 0.6 does.
//
// The proof ends when a free server gains keys or is flushed, because another application is then using it.
// No proof counts for a server that works in a shard under another registration (server-claim.ts).
//
// `ExistingData` describes what stands in the way: `foreign` data has no valid mark, `unreleased` data has the mark of
// a cluster that the server was not seen to leave, and a `duplicate` server is in use under another registration.
//
// In the broker's record of a shard (`sync`), a server is `untracked` until a master has reported. `in-sync` and
// `lagging` both vouch for its data. A `leaseMs` of `null` means roles as in undermoon 0.6.2, without records.

import {
  type ClusterName,
  describeExistingData,
  type Epoch,
  EPOCH_ZERO,
  type ExistingData,
  listReplicationIds,
  type NodeAddress,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import { isDeepEqual } from '@undermoon/runtime/node';
import { findInfoField } from '../../protocol/info-field.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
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
import { formatClaim, type Registration } from './server-claim.ts';
import { countInternalKeys } from './server-queries.ts';

export interface OwnershipOptions {
  readonly logger: Logger;
  readonly announceAddress: NodeAddress;
  /** Returns false while the server's writes are paused, when a write would block the control connection. */
  readonly mayWrite: () => boolean;
  /** Returns `owner` if a master has slots, `new` if it at most imports some, and `unknown` until the routes arrive. */
  readonly getMasterUse: (master: NodeAddress, freeUntil: Epoch) => MasterUse;
  readonly partners: PartnerLinks;
  /** The servers whose `unreleased` data the broker has been told about. */
  readonly reportedServers?: ReadonlySet<NodeAddress>;
}

/** What `DataGuard` has concluded about a server. */
interface GuardState {
  readonly runId: string | null;
  /** The process that clients may use: `null` if none, `undefined` if any. */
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
  /** True if this proxy process has ever seen the server outside a cluster. */
  #hasBeenFree: boolean;
  /** True if the server may have been promoted without ever having had its shard's data. */
  #needsProof: boolean;
  /** The claim that is set as the name of the current connection, or empty if none is. See server-claim.ts. */
  #claim = '';
  readonly #registration: Registration;
  /** Overrides the stored mark while the same process runs. `null` if only the stored mark counts. */
  #remembered: RememberedMark | null = null;
  /**
   * The state of a master when its mark was last known to exist. `stamp` changes with the cluster, the process and each
   * eviction. An empty stamp forces the next check to look for the mark.
   */
  #marked = { stamp: '', internalKeyCount: 0 };

  constructor(first: NodeAssignment, client: RedisControlClient, options: OwnershipOptions) {
    this.#desired = first;
    this.#client = client;
    this.#options = options;
    this.#hasBeenFree = first.clusterName === null;
    // Under a coordinator of undermoon 0.6.2, there are neither records nor marks.
    const isRecorded = ['in-sync', 'lagging'].includes(getServerState(first));
    this.#isAdmitted = !this.#hasBeenFree && (first.leaseMs === null || isRecorded);
    const { requestId, masterRunId, formerlyInSync } = first.sync ?? UNTRACKED;
    // A forced failover can promote a server that never had the data. It leaves a record without in-sync replicas or a
    // request. So does the recovery of a broker, but that record names no process and no server.
    const isForced =
      getServerState(first) === 'out-of-sync' &&
      requestId === null &&
      (masterRunId !== null || formerlyInSync !== undefined);
    this.#needsProof = isForced && first.role === 'master';
    this.#registration = { server: first.nodeAddress, proxy: options.announceAddress };
  }

  /** True if the server is left alone because of `existingData`. */
  get isRefused(): boolean {
    const { kind, isReplicating = false } = this.existingData ?? {};
    // Such data does not disqualify an idle free server, because the broker decides whether it is still needed.
    if (kind === 'unreleased') return isReplicating || this.#desired.clusterName !== null;
    return kind === 'foreign' || kind === 'duplicate';
  }

  /** True for a master that must not serve until `checkPromoted` has accepted its data. */
  get isUnproven(): boolean {
    return this.#needsProof && !this.#isAdmitted && this.#desired.role === 'master';
  }

  /** Called for a new connection, which has no name yet and so must claim the server again. */
  forget(): void {
    this.#claim = '';
  }

  setDesired(entry: NodeAssignment): void {
    const { clusterName } = entry;
    if (clusterName !== this.#desired.clusterName) this.existingData = undefined;
    const isPromoted = this.#desired.role === 'replica' && entry.role === 'master';
    // A replica of undermoon 0.6 has no mark, and may be promoted before its first check.
    const mayBeLegacy = !this.#hasBeenFree && getServerState(entry) === 'untracked';
    if (isPromoted) this.#needsProof = this.isRefused || !mayBeLegacy;
    this.#desired = entry;
    if (clusterName !== null) return;
    this.#needsProof = false;
    this.#hasBeenFree = true;
    this.#isAdmitted = false;
    this.#marked.stamp = '';
  }

  /** Records that the data of this process belongs to its cluster from now on. */
  admit(runId: string | null): void {
    const { clusterName: cluster, clusterId } = this.#desired;
    if (cluster === null) return;
    this.#isAdmitted = true;
    this.existingData = undefined;
    // The mark matters only after the server has left the cluster, so it is remembered as `released` from the start.
    this.#remembered = { runId, mark: { cluster, clusterId, isReleased: true, limits: [] } };
  }

  /**
   * Reads the server's data and updates `existingData`. Resolves to true if the data may be erased, and to false if it
   * must be kept or cannot be judged yet.
   */
  async checkErasable(): Promise<boolean> {
    if (this.#isAdmitted) return true;
    const desired = this.#desired;
    const inventory = await this.#read(this.#client);
    if (typeof inventory === 'string') return false;
    const data = toExistingData(desired.nodeAddress, inventory);
    // The slots matter only for data of the assigned cluster. `new` means that they do not forbid erasing it.
    const use = data && this.#isOwn(data) ? this.#getUse() : 'new';
    const isRefused =
      data?.kind === 'foreign'
        ? !(await this.#isUnmarkedCopy(inventory))
        : use === 'owner' || (data !== undefined && this.#mayBeNeeded(data));
    if (this.#desired !== desired || use === 'unknown') return false;
    this.#report(isRefused || desired.clusterName === null ? data : undefined);
    return !isRefused;
  }

  /** Checks whether the server has data to keep that is not from its cluster. Resolves to `null` if that is unknown. */
  async hasOtherData(): Promise<boolean | null> {
    const inventory = await this.#read(this.#client);
    if (typeof inventory === 'string') return null;
    const data = toExistingData(this.#desired.nodeAddress, inventory);
    return data !== undefined && !this.#isOwn(data);
  }

  /** Accepts a promoted server if it is empty or has its cluster's data, and otherwise reports it as refused. */
  async checkPromoted(): Promise<void> {
    const desired = this.#desired;
    const inventory = await this.#read(this.#client);
    if (typeof inventory === 'string' || this.#desired !== desired) return;
    const data = toExistingData(desired.nodeAddress, inventory);
    const isCopy = data?.kind === 'foreign' && wasInSync(desired);
    this.#needsProof = data !== undefined && !isCopy && !this.#isOwn(data);
    this.#report(this.#needsProof ? data : undefined);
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
    const { runId, servableRunId = runId, mustReset } = guard;
    const hasRole = ['ok', 'link-down'].includes(getHealth(this.#desired, observed));
    const isWorking = hasRole && !mustReset && !this.isUnproven && servableRunId === runId;
    if (isWorking || this.#isAdmitted) this.admit(runId);
    if (clusterName === null) {
      if (observed.kind === 'master') await this.#watchFree(info);
    } else if (isWorking && role === 'master' && leaseMs !== null && runId !== null)
      await this.#markMaster(clusterName, info);
    await this.#updateClaim();
  }

  /** Names the connection while the server works in a managed shard, so that other proxies leave the server alone. */
  async #updateClaim(): Promise<void> {
    const { clusterName, leaseMs } = this.#desired;
    const isClaimed = this.#isAdmitted && clusterName !== null && leaseMs !== null;
    const claim = isClaimed ? formatClaim(clusterName, this.#registration) : '';
    if (claim === this.#claim) return;
    const reply = await this.#client.request(['CLIENT', 'SETNAME', claim]);
    if (reply.ok || isRejected(reply)) this.#claim = claim;
  }

  /**
   * Writes the mark of a serving master, and again whenever its INFO shows that it may have been evicted or flushed.
   */
  async #markMaster(cluster: ClusterName, info: string): Promise<void> {
    const { clusterId } = this.#desired;
    const stamp = `${cluster} ${clusterId} ${findInfoField(info, 'run_id')} ${findInfoField(info, 'evicted_keys')}`;
    const count = countInternalKeys(info);
    const mayBeGone = stamp !== this.#marked.stamp || count < this.#marked.internalKeyCount;
    const mark = { cluster, clusterId, isReleased: false, limits: [] };
    // A needless write would move the replication offset, and block this connection during a CLIENT PAUSE.
    const isDue = mayBeGone && (count === 0 || !(await hasMark(this.#client, mark)));
    if (isDue && !(await writeMark(this.#client, mark, this.#options.mayWrite))) return;
    // `count` may predate the write of the mark, which is itself one key.
    this.#marked = { stamp, internalKeyCount: Math.max(1, count) };
  }

  /**
   * Stores the current counts of a free master in its mark, or deletes the mark if another application has used the
   * server.
   */
  async #watchFree(info: string): Promise<void> {
    const desired = this.#desired;
    if (!HAS_DATA.test(info)) {
      this.#remembered = null;
      return this.#report(undefined);
    }
    const stored = await readInventory(this.#client, this.#registration);
    if (typeof stored === 'string' || this.#desired !== desired) return;
    const inventory = withRemembered(stored, this.#remembered);
    const data = toExistingData(desired.nodeAddress, inventory);
    this.#report(data);
    // The mark belongs to the shard in which the server is working.
    if (data?.kind === 'duplicate' || data?.isReplicating) return;
    const valid = findValidMark(inventory);
    const mark = valid && { ...valid, limits: inventory.counts, runId: stored.runId };
    this.#remembered = { runId: stored.runId, mark };
    if (stored.mark !== null && !isDeepEqual(mark, stored.mark))
      await writeMark(this.#client, mark, this.#options.mayWrite);
  }

  /** Reads the server's inventory with the remembered mark. A string says why it cannot be read now. */
  async #read(client: RedisControlClient): ReturnType<typeof readInventory> {
    const remembered = this.#remembered;
    const stored = await readInventory(client, this.#registration);
    return typeof stored === 'string' ? stored : withRemembered(stored, remembered);
  }

  /** Checks whether the data is from the assigned cluster. Under undermoon 0.6.2, only the name can be compared. */
  #isOwn(data: ExistingData): boolean {
    const { clusterName, clusterId, leaseMs } = this.#desired;
    return data.cluster === clusterName && (leaseMs === null || data.clusterId === clusterId);
  }

  /** Checks whether data of undermoon may belong to another shard, or to a cluster that the broker has lost. */
  #mayBeNeeded(data: ExistingData): boolean {
    const { clusterName, leaseMs, role } = this.#desired;
    // Neither a free server nor a new master has a replication link of its own.
    const isNewMaster = role === 'master' && getServerState(this.#desired) === 'untracked';
    if (data.kind === 'duplicate' || (data.isReplicating && isNewMaster)) return true;
    if (clusterName === null || leaseMs === null || this.#isOwn(data)) return false;
    // Only the broker knows whether a cluster of another name still exists, so it must have placed the server
    // knowingly.
    return data.cluster === clusterName || this.#options.reportedServers?.has(data.server) !== true;
  }

  /**
   * Checks whether data without a mark is nevertheless a copy of the shard's, by the broker's record or by a
   * replication ID that it shares with the master. The mark may have been evicted, or never stored.
   */
  async #isUnmarkedCopy({ history }: Inventory): Promise<boolean> {
    if (wasInSync(this.#desired)) return true;
    if (this.#hasBeenFree) return false;
    const master = getMaster(this.#desired);
    const info =
      master && (await this.#options.partners.get(master)?.fetchStatus(master.nodeAddress));
    const masterIds = listReplicationIds(info?.status?.history ?? null);
    return listReplicationIds(history).some((id) => masterIds.includes(id));
  }

  /**
   * Returns `owner` if the server's slots forbid erasing data of its own cluster, and `new` if they do not. A reset is
   * due for a master with slots only if its shard is recreated or its cluster is new. In the second case, unreleased
   * data under the same name is from a cluster that the broker has lost, and must be kept.
   */
  #getUse(): MasterUse {
    const { role, nodeAddress, sync } = this.#desired;
    if (role !== 'master' || sync?.isRecreated === true) return 'new';
    return this.#options.getMasterUse(nodeAddress, EPOCH_ZERO);
  }

  /** Sets `existingData`, and logs a warning when that makes the server unusable. */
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
  const { alias, isReplicating } = inventory;
  if (alias) return { server, kind: 'duplicate', keyCount, libraryCount, alias };
  const mark = findValidMark(inventory);
  if (keyCount + libraryCount === 0 || mark?.isReleased === true) return undefined;
  if (mark === null) return { server, kind: 'foreign', keyCount, libraryCount };
  const { cluster, clusterId } = mark;
  return { server, kind: 'unreleased', keyCount, libraryCount, cluster, clusterId, isReplicating };
}

/** Checks whether the shard's record shows that the server has had its data, and has not left it since. */
function wasInSync(desired: NodeAssignment): boolean {
  const isRecorded = !['untracked', 'out-of-sync'].includes(getServerState(desired));
  return isRecorded || desired.sync?.formerlyInSync?.includes(desired.nodeAddress) === true;
}

/** Returns the mark, or `null` if there is none or the counts show that another application has used the server. */
function findValidMark({ mark, counts }: Inventory): OwnerMark | null {
  return counts.every((count, index) => count <= (mark?.limits[index] ?? count)) ? mark : null;
}

/** Corrects the stored mark with what this proxy remembers about the server. */
function withRemembered(stored: Inventory, remembered: RememberedMark | null): Inventory {
  if (remembered === null) return stored;
  if (remembered.runId === stored.runId) return { ...stored, mark: remembered.mark };
  // A server that was down when it left its cluster could not record that.
  const { mark } = stored;
  const isReleased =
    remembered.mark?.isReleased === true &&
    remembered.mark.cluster === mark?.cluster &&
    remembered.mark.clusterId === mark.clusterId;
  return mark !== null && isReleased ? { ...stored, mark: { ...mark, isReleased } } : stored;
}
