import { randomBytes } from 'node:crypto';
import { type NodeAddress, portOf, type ReplEntry } from '@undermoon/cluster-meta';
import { type RespValue, textOf } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import { type MemoryVerdict, ownVerdict, replicaSightOf, verdictBy } from './restarted-master.ts';
import { replicaAt } from '../../stats/proxy-role.ts';
import type { ServerContents } from './history.ts';
import type { ObservedRole } from './replication.ts';
import type { PartnerLink, ReplicationUser } from './partner-link.ts';

/** A server that ran for so long before this proxy was not started together with it. */
const OLDER_MS_MIN = 60_000;
/** The commands that a replica sends to its master. */
const RIGHTS = ['+psync', '+replconf', '+ping'] as const;

export interface MasterGuardOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether somebody would fail over a master that is not served. */
  readonly isWatched: () => boolean;
  /** Whether the broker thinks that the proxy with the replica has failed. */
  readonly isAlone: () => boolean;
  /** After how long writes are acknowledged without the replica; null: none waits for it. */
  readonly ackWaitMs: () => number | null;
}

export interface ServerRun {
  readonly id: string;
  readonly uptimeMs: number;
}

/** A process that is being checked. */
interface JudgedRun {
  readonly run: string;
  readonly since: number;
  /** Whether its replica surely has every write that was acknowledged before it. */
  readonly isCopied: boolean;
}

/** The facts about a master for one check. */
export interface GuardedMaster {
  readonly client: RedisControlClient;
  /** Null: the server does not tell. */
  readonly run: ServerRun | null;
  readonly observed: ObservedRole;
  readonly contents: ServerContents;
  readonly partner: PartnerLink | null;
  /** How long before its connection was lost its replica surely had everything; null: that is not known. */
  readonly uncopiedMs: number | null;
}

/**
 * Protects the data of a replica from a master that was restarted without its data: the replica must not copy the
 * empty master. The replica logs in as a user that exists only in the memory of the master. A restarted master does
 * not know this user and refuses the replica, which keeps its data. The user also marks the process whose data
 * counts, because its name contains the id of the process. It has a password only until the replica has logged in, so
 * a saved copy of the users is useless. Clients are only served by the marked process.
 */
export class MasterGuard {
  readonly #options: MasterGuardOptions;
  readonly #startedAt: number;
  /** The process whose data counts; null: none is known. */
  #accepted: string | null = null;
  #isMarked = false;
  #isForced = false;
  /** Whether the server has no users, or does not let the proxy create any. */
  #isUnable = false;
  #verdict: MemoryVerdict = 'serve';
  #isOutdone = false;
  #user: ReplicationUser | null = null;
  #judged: JudgedRun | null = null;
  /** Whether the user may have a password that this proxy does not know. */
  #isClosed = false;
  #isAwaited = false;

  constructor(options: MasterGuardOptions) {
    this.#options = options;
    this.#startedAt = options.clock.monotonicMs();
  }

  /** The process that clients may use; null: none; undefined: any. */
  get run(): string | null | undefined {
    return this.#isUnable ? undefined : this.#accepted;
  }

  /** Whether it was restarted without the data of its replica. */
  get isLost(): boolean {
    return this.#verdict !== 'serve';
  }

  /** Whether its replica surely has more data. */
  get isOutdone(): boolean {
    return this.isLost && this.#isOutdone;
  }

  /** How its replica logs in; null: as it would without this proxy; undefined: not known yet. */
  get user(): ReplicationUser | null | undefined {
    if (this.#isUnable) return null;
    return this.#user ?? undefined;
  }

  /** The data of this process counts, according to somebody who knows more than the proxy. */
  accept(runId: string): void {
    if (this.#accepted === runId) return;
    this.#accepted = runId;
    this.#isMarked = false;
    this.#isClosed = false;
    this.#user = null;
    this.#verdict = 'serve';
  }

  /**
   * The replica wants to log in. So a replica that is connected now is another one, such as that of a proxy that was
   * replaced, or its connection is dead.
   */
  awaitReplica(): void {
    this.#isAwaited = true;
  }

  /** There will be another replica, so the login of the old one is no longer valid. */
  expectOther(): void {
    this.#user = null;
    this.#isClosed = false;
  }

  /** A person has decided that the master goes on with its present data. */
  force(): void {
    this.#isForced = true;
  }

  /** The server has another role, or another replica. */
  forget(): void {
    this.#accepted = null;
    this.#verdict = 'serve';
    this.#user = null;
  }

  /** Whether the data of this process counts, by the mark that it has; null: it has none yet. */
  async isCounted(client: RedisControlClient, run: ServerRun | null): Promise<boolean | null> {
    if (run === null || this.#isUnable) return true;
    const known = await client.request(['ACL', 'GETUSER', `undermoon-${run.id}`]);
    if (!known.ok) return null;
    if (known.value.type === 'error') return true;
    const mark = markOf(known.value);
    return mark === null ? null : mark === 'on';
  }

  /**
   * Lets the successor of a master that was given up log in again. It must not follow another process than the one
   * whose data counted.
   */
  async letSuccessorIn(
    wanted: ReplEntry,
    client: RedisControlClient,
    run: ServerRun,
  ): Promise<void> {
    const name = `undermoon-${run.id}`;
    if (this.#user?.username === name) return;
    this.#user = null;
    const known = await client.request(['ACL', 'GETUSER', name]);
    if (!known.ok) return;
    if (known.value.type === 'error') this.#giveUp(wanted, known.value.value);
    else if (markOf(known.value) === 'on') await this.#letIn(client, name, false);
  }

  /** Checks an unknown process, and lets the replica log in. */
  async look(wanted: ReplEntry, master: GuardedMaster): Promise<void> {
    const { client, run, observed } = master;
    const [peer] = wanted.peers;
    if (run === null) {
      this.#isUnable = true;
      return;
    }
    if (peer === undefined) {
      // There is no copy that could be lost.
      this.accept(run.id);
      return;
    }
    const name = `undermoon-${run.id}`;
    if (this.#accepted !== run.id) await this.#judge(wanted, name, { ...master, run });
    if (this.#accepted !== run.id || this.#isUnable) return;
    if (!this.#isMarked) {
      const marked = await client.request(['ACL', 'SETUSER', name, 'on', ...RIGHTS]);
      if (!marked.ok) return;
      this.#isMarked = marked.value.type !== 'error';
      if (marked.value.type === 'error') this.#giveUp(wanted, marked.value.value);
    }
    let isIn = isAttached(wanted, peer.nodeAddress, observed);
    if (isIn && this.#isAwaited) {
      // The password of that connection is no longer valid, so it cannot come back.
      const dropped = await client.request(['CLIENT', 'KILL', 'TYPE', 'replica', 'USER', name]);
      if (!dropped.ok) return;
      isIn = false;
    }
    await this.#letIn(client, name, isIn);
  }

  async #judge(
    wanted: ReplEntry,
    name: string,
    master: GuardedMaster & { readonly run: ServerRun },
  ): Promise<void> {
    const { client, run, observed } = master;
    const known = await client.request(['ACL', 'GETUSER', name]);
    if (!known.ok) return;
    if (known.value.type === 'error') {
      this.#giveUp(wanted, known.value.value);
      return;
    }
    this.#isUnable = false;
    const mark = markOf(known.value);
    if (mark === 'on') {
      this.accept(run.id);
      this.#isMarked = true;
      return;
    }
    const verdict = await this.#verdictOn(wanted, master, mark === 'off');
    if (verdict === null) return;
    const { nodeAddress: node } = wanted;
    const { logger } = this.#options;
    if (verdict === 'serve') {
      const wasLost = this.isLost;
      this.accept(run.id);
      if (wasLost) logger.warn({ node }, 'a master without its earlier data is served again');
      return;
    }
    // This tells the next proxy that the process was checked, however long it has been running by then.
    if (mark === null) await client.request(['ACL', 'SETUSER', name, 'off']);
    if (verdict !== this.#verdict) {
      const fields = { node, role: observed.kind, partner: wanted.peers[0]?.proxyAddress };
      logger.warn(fields, verdict === 'lost' ? LOST : UNSURE);
    }
    this.#verdict = verdict;
  }

  /** Null: it has to be asked again. */
  async #verdictOn(
    wanted: ReplEntry,
    master: GuardedMaster & { readonly run: ServerRun },
    wasRefused: boolean,
  ): Promise<MemoryVerdict | null> {
    const { client, run, observed, contents, partner } = master;
    const judged = this.#judged?.run === run.id ? this.#judged : this.#beginWith(master);
    this.#judged = judged;
    const [peer] = wanted.peers;
    if (this.#isForced || peer === undefined) {
      this.#isForced = false;
      return 'serve';
    }
    if (contents.isLoading) return null;
    const persistence = await client.request(['CONFIG', 'GET', 'append*']);
    if (!persistence.ok) return null;
    const { clock, isWatched, isAlone } = this.#options;
    const ranBeforeMs = run.uptimeMs - (clock.monotonicMs() - this.#startedAt);
    const own = ownVerdict({
      isWatched: isWatched(),
      isPromoted: observed.kind === 'replica',
      isFollowed: isSurelyAttached(wanted, peer.nodeAddress, observed),
      isOld: !wasRefused && this.#accepted === null && ranBeforeMs >= OLDER_MS_MIN,
      isPersistent: isPersistent(persistence.value, judged.isCopied),
      keyCount: contents.keyCount,
    });
    if (own !== null) return own;
    const reply = (await partner?.sights()) ?? null;
    const seenMs = clock.monotonicMs() - judged.since;
    const pair = { master: wanted.nodeAddress, replica: peer.nodeAddress, contents, seenMs };
    const sight = replicaSightOf(reply, pair);
    this.#isOutdone = sight === 'ahead';
    return verdictBy(sight, { isAlone: isAlone(), keyCount: contents.keyCount });
  }

  /** Only the first look at a new process knows how the last one ended. */
  #beginWith({ run, uncopiedMs }: GuardedMaster & { readonly run: ServerRun }): JudgedRun {
    const { clock, ackWaitMs } = this.#options;
    const waitMs = ackWaitMs();
    const isCopied = waitMs !== null && uncopiedMs !== null && uncopiedMs < waitMs;
    return { run: run.id, since: clock.monotonicMs(), isCopied };
  }

  /** Gives the user a password until the replica is connected, and removes it after that. */
  async #letIn(client: RedisControlClient, name: string, isIn: boolean): Promise<void> {
    if (isIn && !this.#isClosed) {
      const closed = await client.request(['ACL', 'SETUSER', name, 'resetpass']);
      this.#isClosed = closed.ok;
      if (closed.ok) this.#user = null;
    } else if (!isIn && this.#user === null) {
      // There is only one, so the copy for it need not wait for others. Whoever forbids this waits for five seconds.
      await client.request(['CONFIG', 'SET', 'repl-diskless-sync-delay', '0']);
      const password = randomBytes(24).toString('hex');
      const opened = await client.request(['ACL', 'SETUSER', name, 'resetpass', `>${password}`]);
      if (!opened.ok || opened.value.type === 'error') return;
      this.#isClosed = false;
      this.#isAwaited = false;
      this.#user = { username: name, password };
    }
  }

  #giveUp({ nodeAddress: node }: ReplEntry, reason: string): void {
    if (!this.#isUnable) this.#options.logger.warn({ node, reason }, UNABLE);
    this.#isUnable = true;
    this.#verdict = 'serve';
  }
}

const LOST = 'a master came back without all of its data, which its replica has: it is not served';
const UNSURE =
  'a master came back without all of its data, and its partner does not say whether the replica has them: it is not served';
const UNABLE =
  'a master makes no users for replication: if it starts again without its data, its replica loses them, too';

function isAttached(wanted: ReplEntry, replica: NodeAddress, observed: ObservedRole): boolean {
  if (observed.kind !== 'master') return false;
  return replicaAt(observed.replicas, replica, wanted.peers.length) !== undefined;
}

/**
 * Whether the expected replica is connected. Others may follow the server, too, such as a program that reads its
 * changes.
 */
function isSurelyAttached(
  wanted: ReplEntry,
  replica: NodeAddress,
  observed: ObservedRole,
): boolean {
  if (observed.kind !== 'master' || !isAttached(wanted, replica, observed)) return false;
  return observed.replicas.some(({ port }) => port === portOf(replica));
}

/** Reads the reply to ACL GETUSER: whether there is such a user, and whether it may log in. Null: there is none. */
function markOf(reply: RespValue): 'on' | 'off' | null {
  const [, flags] = reply.type === 'array' ? reply.items : [];
  if (flags?.type !== 'array') return null;
  return flags.items.some((flag) => textOf(flag) === 'on') ? 'on' : 'off';
}

/**
 * Whether a restarted master surely has all that it should have, by the answer to CONFIG GET. Unless it waits for its disk with
 * each write, Redis puts writes off while the disk is busy. So it may lack some that were acknowledged because its replica has
 * them, too: `isCopied`.
 */
function isPersistent(reply: RespValue, isCopied: boolean): boolean {
  const words = reply.type === 'array' ? reply.items.map(textOf) : [];
  const valueOf = (name: string): string | null | undefined => words[words.indexOf(name) + 1];
  return valueOf('appendonly') === 'yes' && (!isCopied || valueOf('appendfsync') === 'always');
}
