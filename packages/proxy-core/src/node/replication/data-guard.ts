import type { Epoch, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { ServerContents } from './history.ts';
import { type KeyOrigin, type MasterUse, updateOrigin, resolveOrigin } from './key-origin.ts';
import type { ObservedRole } from './replication.ts';
import { MasterGuard, type MasterGuardOptions, type ServerRun } from './master-guard.ts';
import type { PartnerLink, ReplicationUser } from './partner-link.ts';
import { ReplicaLogin, type ReplicaLoginOptions } from './replica-login.ts';
import type { RoleHandoverOptions } from './role-handover.ts';
import { emptyServer, readServerRun } from './server-queries.ts';

export interface DataGuardOptions
  extends MasterGuardOptions, ReplicaLoginOptions, Pick<RoleHandoverOptions, 'view'> {
  /** Called when `run` has changed. */
  readonly onRuns?: () => void;
  /** Classifies a master that was free until `freeUntil` by its slots. */
  readonly useOf: (master: NodeAddress, freeUntil: Epoch) => MasterUse;
}

/** The input to one check. */
interface CheckInput {
  readonly observed: ObservedRole;
  readonly contents: ServerContents;
  readonly partner: PartnerLink | null;
  readonly uncopiedMs: number | null;
}

/** Verifies that a server has the right data before clients use it as a master, and before a replica syncs from it. */
export class DataGuard {
  readonly #options: DataGuardOptions;
  readonly #client: RedisControlClient;
  readonly #guard: MasterGuard;
  readonly #login: ReplicaLogin;
  #desired: ReplEntry;
  #origin: KeyOrigin;
  #epoch: Epoch;
  /** The connected server process, or `null` if it does not report its run ID. */
  #process: ServerRun | null = null;
  #startedAt: number | null = null;
  #lastRun: string | null | undefined;
  /** True if another proxy has taken over this master and its replica has requested credentials since. */
  #hasSuccessor = false;

  constructor(desired: ReplEntry, client: RedisControlClient, options: DataGuardOptions) {
    this.#desired = desired;
    this.#client = client;
    this.#options = options;
    this.#guard = new MasterGuard(options);
    this.#login = new ReplicaLogin(options);
    this.#origin = { cluster: desired.clusterName, mustEmpty: false, freeUntil: null };
    this.#epoch = options.view().epoch;
    this.#lastRun = this.run;
  }

  /**
   * True for a master that restarted without its replica's data. This persists after it leaves its cluster, until
   * it joins another.
   */
  get isLost(): boolean {
    return this.#desired.role === 'master' && this.#guard.isLost;
  }

  /** True if the master has lost data and its replica is confirmed to have more. */
  get isBehindReplica(): boolean {
    return this.isLost && this.#guard.isBehindReplica;
  }

  /** Monotonic start time of the server process, or `null` if unknown. */
  get startedAt(): number | null {
    return this.#startedAt;
  }

  /** The run ID that clients may use: `null` if none, `undefined` if any. See `ServerRuns`. */
  get run(): string | null | undefined {
    const { role, peers } = this.#desired;
    if (role !== 'master') return undefined;
    const { mustEmpty, freeUntil } = this.#resolveOrigin();
    if (mustEmpty || freeUntil !== null) return null;
    return peers.length === 0 ? undefined : this.#guard.run;
  }

  /** The replica's credentials: `null` if it should use its own configuration, `undefined` if not known yet. */
  get user(): ReplicationUser | null | undefined {
    return this.#desired.role === 'master' || this.#hasSuccessor ? this.#guard.user : undefined;
  }

  /**
   * Checks whether the current process is trusted, regardless of its assigned role. Resolves to `null` if it has
   * not been checked yet.
   */
  isCounted(): Promise<boolean | null> {
    return this.#guard.isCounted(this.#client, this.#process);
  }

  /** Keeps issuing credentials to the replica of a yielded master, regardless of the master's assigned role. */
  awaitSuccessor(): void {
    this.#hasSuccessor = true;
  }

  awaitReplica(): void {
    this.#guard.awaitReplica();
  }

  /** Accepts the server's current data on an administrator's request. */
  force(): void {
    this.#guard.force();
  }

  /** Sets the desired role. `observed` is the last observed role. */
  setDesired(entry: ReplEntry, observed: ObservedRole): void {
    const from = this.#desired;
    this.#desired = entry;
    this.#hasSuccessor = false;
    this.#origin = updateOrigin(this.#origin, from, entry, this.#epoch);
    this.#epoch = this.#options.view().epoch;
    if (from.role !== entry.role) {
      this.#guard.forget();
      // A promoted replica's data is trusted, unless it has restarted in the meantime and must be checked first.
      const isPromoted = entry.role === 'master' && observed.kind === 'replica';
      if (isPromoted && this.#process !== null) this.#guard.accept(this.#process.id);
    }
    if (from.peers[0]?.nodeAddress !== entry.peers[0]?.nodeAddress) this.#guard.expectOther();
    this.#noteRun();
  }

  /** Handles a new connection, which may lead to a different process. */
  async onConnected(): Promise<void> {
    this.#process = await readServerRun(this.#client);
    const now = this.#options.clock.monotonicMs();
    this.#startedAt = this.#process === null ? null : now - this.#process.uptimeMs;
    this.#login.forget();
  }

  /** Checks a master for data loss, and deletes the old keys of one that is joining a cluster. */
  async check({ observed, ...input }: CheckInput): Promise<void> {
    const desired = this.#desired;
    const [client, run] = [this.#client, this.#process];
    if (desired.role !== 'master' || desired.clusterName === null) {
      const isLeft = this.#hasSuccessor && observed.kind === 'master' && run !== null;
      if (isLeft) await this.#guard.letSuccessorIn(desired, client, run);
      return;
    }
    this.#origin = this.#resolveOrigin();
    if (this.#origin.freeUntil !== null) return;
    if (this.#origin.mustEmpty) {
      const { keyCount } = input.contents;
      if (observed.kind !== 'master' || keyCount === null) return;
      const isDone = await emptyServer(client, keyCount, this.#options.logger);
      if (!isDone || this.#desired !== desired) return;
      this.#origin = { cluster: desired.clusterName, mustEmpty: false, freeUntil: null };
      if (run !== null) this.#guard.accept(run.id);
    }
    await this.#guard.check(desired, { ...input, client, run, observed });
    this.#noteRun();
  }

  /**
   * Sets a replica's credentials for `master`, unless that is `null`. `isNew` means that it is about to follow that
   * master.
   */
  async logIn(
    { observed, partner }: Pick<CheckInput, 'observed' | 'partner'>,
    { master, isNew }: { readonly master: NodeAddress | null; readonly isNew: boolean },
  ): Promise<void> {
    // Changing the credentials would interrupt a connection attempt.
    const isDisconnected =
      observed.kind === 'replica' && ['connect', 'none'].includes(observed.link);
    if (master === null || partner === null || !(isNew || isDisconnected)) return;
    const pair = { master, replica: this.#desired.nodeAddress };
    await this.#login.prepare(this.#client, pair, { partner, isNew });
  }

  #resolveOrigin(): KeyOrigin {
    const { freeUntil } = this.#origin;
    if (freeUntil === null) return this.#origin;
    return resolveOrigin(this.#origin, this.#options.useOf(this.#desired.nodeAddress, freeUntil));
  }

  #noteRun(): void {
    const { run } = this;
    if (run === this.#lastRun) return;
    this.#lastRun = run;
    this.#options.onRuns?.();
  }
}
