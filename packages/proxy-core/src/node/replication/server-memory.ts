import type { Epoch, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { ServerContents } from './history.ts';
import { type KeyOrigin, type MasterUse, originAfter, originIn } from './key-origin.ts';
import type { ObservedRole } from './replication.ts';
import { MasterGuard, type MasterGuardOptions, type ServerRun } from './master-guard.ts';
import type { PartnerLink, ReplicationUser } from './partner-link.ts';
import { ReplicaLogin, type ReplicaLoginOptions } from './replica-login.ts';
import type { RoleHandoverOptions } from './role-handover.ts';
import { emptyServer, runOf } from './server-facts.ts';

export interface ServerMemoryOptions
  extends MasterGuardOptions, ReplicaLoginOptions, Pick<RoleHandoverOptions, 'view'> {
  /** `run` has changed. */
  readonly onRuns?: () => void;
  /** What the slots tell about a master that was free until then. */
  readonly useOf: (master: NodeAddress, freeUntil: Epoch) => MasterUse;
}

/** The facts for one check. */
interface Look {
  readonly observed: ObservedRole;
  readonly contents: ServerContents;
  readonly partner: PartnerLink | null;
  readonly uncopiedMs: number | null;
}

/** Makes sure that a server has the right data before clients use a master, and before a replica follows one. */
export class ServerMemory {
  readonly #options: ServerMemoryOptions;
  readonly #client: RedisControlClient;
  readonly #guard: MasterGuard;
  readonly #login: ReplicaLogin;
  #wanted: ReplEntry;
  #origin: KeyOrigin;
  #epoch: Epoch;
  /** The server process that the connection leads to; null: the server does not tell. */
  #process: ServerRun | null = null;
  #startedAt: number | null = null;
  #lastRun: string | null | undefined;
  /** Whether another proxy has taken this master over, and its replica has asked for a login since. */
  #hasSuccessor = false;

  constructor(wanted: ReplEntry, client: RedisControlClient, options: ServerMemoryOptions) {
    this.#wanted = wanted;
    this.#client = client;
    this.#options = options;
    this.#guard = new MasterGuard(options);
    this.#login = new ReplicaLogin(options);
    this.#origin = { cluster: wanted.clusterName, mustEmpty: false, freeUntil: null };
    this.#epoch = options.view().epoch;
    this.#lastRun = this.run;
  }

  /**
   * Whether it is a master that was restarted without the data of its replica. That stays so even after it has left
   * its cluster, until it joins another one.
   */
  get isLost(): boolean {
    return this.#wanted.role === 'master' && this.#guard.isLost;
  }

  /** Whether the replica of such a master surely has more data. */
  get isOutdone(): boolean {
    return this.isLost && this.#guard.isOutdone;
  }

  /** When the process was started, by the monotonic clock; null: the server does not tell. */
  get startedAt(): number | null {
    return this.#startedAt;
  }

  /** The process that clients may use, see `ServerRuns`; undefined: any. */
  get run(): string | null | undefined {
    const { role, peers } = this.#wanted;
    if (role !== 'master') return undefined;
    const { mustEmpty, freeUntil } = this.#knownOrigin();
    if (mustEmpty || freeUntil !== null) return null;
    return peers.length === 0 ? undefined : this.#guard.run;
  }

  /** How its replica logs in; null: as it would without this proxy; undefined: not known yet. */
  get user(): ReplicationUser | null | undefined {
    return this.#wanted.role === 'master' || this.#hasSuccessor ? this.#guard.user : undefined;
  }

  /**
   * Whether the data of the present process counts, whatever role the metadata gives it by now. Null: nobody has judged
   * it yet.
   */
  isCounted(): Promise<boolean | null> {
    return this.#guard.isCounted(this.#client, this.#process);
  }

  /** The replica of a master that was given up still needs to log in, whatever role the metadata gives the master. */
  awaitSuccessor(): void {
    this.#hasSuccessor = true;
  }

  awaitReplica(): void {
    this.#guard.awaitReplica();
  }

  /** A person has decided that it goes on with its present data. */
  force(): void {
    this.#guard.force();
  }

  /** `observed`: the role that the server last had. */
  want(entry: ReplEntry, observed: ObservedRole): void {
    const from = this.#wanted;
    this.#wanted = entry;
    this.#hasSuccessor = false;
    this.#origin = originAfter(this.#origin, from, entry, this.#epoch);
    this.#epoch = this.#options.view().epoch;
    if (from.role !== entry.role) {
      this.#guard.forget();
      // The data of a replica counts when it is promoted. But if it was restarted meanwhile, it has to be checked
      // first.
      const isPromoted = entry.role === 'master' && observed.kind === 'replica';
      if (isPromoted && this.#process !== null) this.#guard.accept(this.#process.id);
    }
    if (from.peers[0]?.nodeAddress !== entry.peers[0]?.nodeAddress) this.#guard.expectOther();
    this.#noteRun();
  }

  /** There is a new connection, perhaps to another process. */
  async onConnected(): Promise<void> {
    this.#process = await runOf(this.#client);
    const now = this.#options.clock.monotonicMs();
    this.#startedAt = this.#process === null ? null : now - this.#process.uptimeMs;
    this.#login.forget();
  }

  /** Checks a master, and deletes the old keys of one that joins a cluster. */
  async look({ observed, ...facts }: Look): Promise<void> {
    const wanted = this.#wanted;
    const [client, run] = [this.#client, this.#process];
    if (wanted.role !== 'master' || wanted.clusterName === null) {
      const isLeft = this.#hasSuccessor && observed.kind === 'master' && run !== null;
      if (isLeft) await this.#guard.letSuccessorIn(wanted, client, run);
      return;
    }
    this.#origin = this.#knownOrigin();
    if (this.#origin.freeUntil !== null) return;
    if (this.#origin.mustEmpty) {
      const { keyCount } = facts.contents;
      if (observed.kind !== 'master' || keyCount === null) return;
      const isDone = await emptyServer(client, keyCount, this.#options.logger);
      if (!isDone || this.#wanted !== wanted) return;
      this.#origin = { cluster: wanted.clusterName, mustEmpty: false, freeUntil: null };
      if (run !== null) this.#guard.accept(run.id);
    }
    await this.#guard.look(wanted, { ...facts, client, run, observed });
    this.#noteRun();
  }

  /** Gives a replica its login for its master; null: it has none. `isNew`: it is about to follow that master. */
  async logIn(
    { observed, partner }: Pick<Look, 'observed' | 'partner'>,
    { master, isNew }: { readonly master: NodeAddress | null; readonly isNew: boolean },
  ): Promise<void> {
    // Changing the login would interrupt a connection that is being made.
    const isWithout = observed.kind === 'replica' && ['connect', 'none'].includes(observed.link);
    if (master === null || partner === null || !(isNew || isWithout)) return;
    const pair = { master, replica: this.#wanted.nodeAddress };
    await this.#login.prepare(this.#client, pair, { partner, isNew });
  }

  #knownOrigin(): KeyOrigin {
    const { freeUntil } = this.#origin;
    if (freeUntil === null) return this.#origin;
    return originIn(this.#origin, this.#options.useOf(this.#wanted.nodeAddress, freeUntil));
  }

  #noteRun(): void {
    const { run } = this;
    if (run === this.#lastRun) return;
    this.#lastRun = run;
    this.#options.onRuns?.();
  }
}
