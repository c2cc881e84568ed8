// One attempt of a coordinator to run a plan. It stores nothing. See docs/design/transactions.md.
import { randomBytes } from 'node:crypto';
import { decideTransaction } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { requireDefined, sleep } from '@undermoon/runtime';
import { readMicroseconds } from '../../event-loop/key-marks.ts';
import { errorReply, REPLY_OK } from '../../protocol/replies.ts';
import type { WatchedKeys } from '../../request/atomic.ts';
import type { ProxyContext } from '../../request/context.ts';
import { addToCounter, ATOMIC_BORROWED_BYTES } from '../../stats/loop-counters.ts';
import { measureLifeUs } from './expiry-probe.ts';
import {
  type Call,
  type DirectPart,
  EMPTY,
  failWith,
  joinBuffers,
  LATER,
  type Part,
  type Response,
  splitBulks,
  splitReplies,
  type Writable,
} from './messages.ts';
import type { Plan, Share } from './plan.ts';
import type { ShardCaller } from './ports.ts';
import { askShards, findInstant, toState } from './recovery.ts';
import { encodeRedo } from './redo.ts';

const ID_PREFIX = randomBytes(9).toString('base64url');
let idCount = 0;
const RETRY_MS = 20;
const PING = encodeCommand(['PING']);
const RESTORE = Buffer.from('\r\nRESTORE\r\n');
const REPLY_LOST = errorReply(
  'ERR connection to a shard was lost, the command has been committed but its reply is missing',
);
const REPLY_UNRECORDED = errorReply(
  'ERR a shard has lost its record of the transaction, the command may have been executed',
);
export const OUTCOME_UNKNOWN =
  '-ERR no reply from a shard for too long, the command may have been executed\r\n';

/** A response that ends an attempt. After `unknown` it may have run. */
export interface Failure {
  readonly share: Share;
  readonly response: Response;
}

/** `changed`: a watched key has changed. */
export type Outcome = 'done' | 'changed' | readonly Failure[];

export interface AttemptOptions {
  readonly context: Pick<ProxyContext, 'clock' | 'counters'>;
  /** `send` is for requests that must not be repeated. */
  readonly links: ShardCaller & { send(call: Call): Promise<Response> };
  readonly plan: Plan;
  /** What all parts have in common. */
  readonly common: Pick<
    Part,
    | 'database'
    | 'protocol'
    | 'hasScripts'
    | 'user'
    | 'isRead'
    | 'isTransaction'
    | 'lentBytesMax'
    | 'patienceMs'
  >;
  /** The shards whose locks are waited for, one after the other. */
  readonly contended: ReadonlySet<number>;
  /** False if it must hear at once of a lock that may last, because others wait with it. */
  readonly waitsWhenStuck: boolean;
  /** True if other attempts are waiting for long, perhaps for a shard that this one needs too. */
  readonly suspectsOutage: boolean;
  /** The time at which a home has found a copy expired, in an earlier attempt, or 0. */
  readonly refusedAtMs: number;
  readonly watched: WatchedKeys | null;
  /** The plan of the operation's `Inputs`, and the step that completes `plan` from its replies, or returns `false`. */
  readonly inputs: { readonly plan: Plan; readonly apply: () => boolean } | null;
  readonly isOver: () => boolean;
  /** True once a client has timed out. It may have written again since, to a key that is not locked yet. */
  readonly isAbandoned: () => boolean;
  /** Called with a key that had to be waited for. */
  readonly onContended: (key: string) => void;
  /** Called before the home gets the copies of these keys. Returns the error if they are too large. */
  readonly checkCopies: (keys: readonly string[], copies: Buffer) => Buffer | null;
  /** Called once the commands are committed and have their replies, which can be before all have run. With `error`, a shard has failed. */
  readonly onReplies: (error?: Buffer) => void;
}

/** What a shard gets with its commit. */
interface Commit {
  /** The commands from the home, or `undefined` if they are not known. */
  readonly back: Buffer | undefined;
  readonly atMs: number | undefined;
  readonly redo: Buffer | undefined;
  readonly mayBeEvicted: boolean;
}

export class Attempt {
  /** True once the watch has been checked, which ends it. */
  hasUsedWatch = false;
  readonly #options: AttemptOptions;
  readonly #id = `${ID_PREFIX}${(++idCount).toString(36)}`;
  readonly #shares: readonly Share[];
  readonly #slots: readonly number[];
  #watchedKeys: ReadonlySet<string> | undefined;
  readonly #lenders: readonly Share[];
  /** The shards that may have locks or a record. */
  readonly #engaged = new Set<Share>();
  /** True once all shards have their locks. */
  #hasLocks = false;
  #isRead: boolean;
  /** With WATCH: each shard's response to its lock, and the time before the first request. */
  readonly #locked = new Map<Share, Response>();
  readonly #startUs = readMicroseconds();
  /** The commands of each shard that writes, for the others to keep. See `redo.ts`. */
  readonly #redo = new Map<Share, Buffer>();

  constructor(options: AttemptOptions) {
    const { shares, home } = options.plan;
    this.#options = options;
    this.#shares = shares;
    this.#slots = shares.map(({ slot }) => slot);
    this.#isRead = options.common.isRead;
    this.#lenders = home === null ? shares : shares.filter((share) => share !== home);
  }

  /** Runs the commands of a plan with at most one shard, which needs no locks. */
  async runDirectly(): Promise<Outcome> {
    const [share] = this.#shares;
    if (share !== undefined) {
      const response = await this.#run(share);
      if (response.status !== 'done') return [{ share, response }];
      deliver(share, response.body);
    }
    this.#options.onReplies();
    return 'done';
  }

  #measureElapsedUs(sinceUs: number = this.#startUs): number {
    return (readMicroseconds() - sinceUs) | 0;
  }

  #run(share: Share): Promise<Response> {
    const { links, common, isOver, waitsWhenStuck } = this.#options;
    const { slot, commands } = share;
    const direct: DirectPart = {
      keys: [...share.keys],
      slots: [...share.slots],
      count: commands.length,
      isRead: common.isRead,
      isTransaction: common.isTransaction,
      database: common.database,
      protocol: common.protocol,
      hasScripts: common.hasScripts === true,
      user: common.user,
      isWholeShard: share.isWholeShard || undefined,
      slotCount: share.slotCount,
    };
    return links.send({
      verb: 'run',
      id: '',
      slot,
      direct,
      body: joinBuffers(commands),
      mayWait: !isOver(),
      skipsStuck: !waitsWhenStuck,
    });
  }

  async runWithLocks(): Promise<Outcome> {
    const { contended, watched, inputs } = this.#options;
    const locksFirst = contended.size > 0 || watched !== null || inputs !== null;
    const outcome =
      (this.#isWary ? await this.#checkShards() : null) ??
      (locksFirst ? await this.#lock() : null) ??
      (await (this.#isRead ? this.#read() : this.#write()));
    // What is left are locks and prepared parts of an attempt that one shard has turned away.
    for (const share of this.#engaged) void this.#call('abort', share);
    return outcome;
  }

  /** Healthy shards must not stay locked for one that is already down. A home keeps no lock while it waits. */
  get #isWary(): boolean {
    const suspectsOutage = this.#options.suspectsOutage && this.#shares.length > 1;
    return suspectsOutage || this.#lenders.some(({ isWholeShard }) => isWholeShard);
  }

  async #checkShards(): Promise<Outcome | null> {
    const responses = await Promise.all(this.#shares.map((share) => this.#runOwn(share, [], PING)));
    const failures = listFailures(this.#shares, responses.map(withoutEffect), 'done');
    return failures.length > 0 ? failures : null;
  }

  /** Runs one command of the coordinator's own, which writes these keys. */
  #runOwn({ slot, slots }: Share, keys: readonly string[], body: Buffer): Promise<Response> {
    const { links, common } = this.#options;
    const own = { keys, slots: [...slots], count: 1, isRead: false, hasScripts: false };
    const direct = { ...common, ...own, isTransaction: false };
    return links.call({ verb: 'run', id: '', slot, direct, body, mayWait: keys.length > 0 });
  }

  /** Takes the contended locks. With WATCH it takes all, because only then can the watched keys no longer change. */
  async #lock(): Promise<Outcome | null> {
    const { contended, watched, inputs, isAbandoned, waitsWhenStuck } = this.#options;
    for (const share of this.#shares) {
      if (!contended.has(share.shard)) continue;
      const fields = { mayWait: true, skipsStuck: this.#engaged.size > 0 || !waitsWhenStuck };
      const response = await this.#sendPart('lock', share, fields);
      if (response.status !== 'done') return [{ share, response: withoutEffect(response) }];
      if (response.key !== undefined) this.#options.onContended(response.key);
      if (isAbandoned()) return [{ share, response: LATER }];
    }
    if (watched === null && inputs === null) return null;
    const others = this.#shares.filter(({ shard }) => !contended.has(shard));
    const failures = listFailures(
      others,
      (await this.#sendAll('lock', others)).map(withoutEffect),
      'done',
    );
    if (failures.length > 0) return failures;
    this.hasUsedWatch = this.#hasLocks = true;
    if (inputs !== null) return this.#readInputs(inputs);
    return (await watched?.isUnchanged()) === true ? null : 'changed';
  }

  async #readInputs({
    plan,
    apply,
  }: NonNullable<AttemptOptions['inputs']>): Promise<Outcome | null> {
    const shares = plan.shares.map(({ shard }) =>
      requireDefined(this.#shares.find((share) => share.shard === shard)),
    );
    const responses = await Promise.all(
      plan.shares.map(({ commands }, i) =>
        this.#sendPart(
          'read',
          requireDefined(shares[i]),
          { body: joinBuffers(commands) },
          { count: commands.length },
        ),
      ),
    );
    // A reply that is too large would be so again.
    const results = responses.map((each): Response =>
      each.status === 'unknown' && each.size !== undefined
        ? { ...each, status: 'rejected' }
        : withoutEffect(each),
    );
    const failures = listFailures(shares, results, 'done');
    if (failures.length > 0) return failures;
    plan.shares.forEach((share, i) => deliver(share, responses[i]?.body));
    return apply() ? null : 'changed';
  }

  async #read(): Promise<Outcome> {
    const { home } = this.#options.plan;
    const startUs = readMicroseconds();
    const responses = await this.#sendAll('read', this.#lenders);
    let failures = listFailures(this.#lenders, responses, 'done');
    const atHome =
      home === null || failures.length > 0
        ? null
        : await this.#sendToHome('read', home, responses, joinCopies(responses));
    if (home !== null && atHome !== null) failures = listFailures([home], [atHome], 'done');
    if (failures.length > 0) return failures;
    const hasExpired = (all: Iterable<Response | null>, sinceUs?: number): boolean =>
      [...all].some((each) => each && measureLifeUs(each) <= this.#measureElapsedUs(sinceUs));
    // Locks do not keep keys from expiring. The parts of a write all see the keys of one instant.
    if (hasExpired([...responses, atHome], startUs) || hasExpired(this.#locked.values())) {
      [this.#isRead, this.#hasLocks] = [false, true];
      return this.#write();
    }
    this.#engaged.clear();
    const released = await Promise.all(this.#shares.map((share) => this.#call('release', share)));
    failures = listFailures(this.#shares, released, 'done');
    if (failures.length > 0) return failures;
    this.#lenders.forEach((share, i) => deliver(share, responses[i]?.body));
    if (home !== null) deliver(home, atHome?.body);
    this.#options.onReplies();
    return 'done';
  }

  async #write(): Promise<Outcome> {
    const { home } = this.#options.plan;
    const responses = await this.#sendAll('prepare', this.#lenders);
    let failures = listFailures(this.#lenders, responses, 'prepared');
    // Nothing can commit without the home, or without a shard that has turned the transaction away.
    if (
      failures.length > 0 &&
      (home !== null || failures.some(({ response }) => response.status !== 'unknown'))
    )
      return failures.map(({ share, response }) => ({ share, response: withoutEffect(response) }));
    if (home !== null && this.#options.isAbandoned()) return [{ share: home, response: LATER }];
    this.#lenders.forEach((share, i) => this.#keep(share, responses[i], EMPTY));
    const copies = home === null ? EMPTY : joinCopies(responses);
    const atHome = home && (await this.#sendToHome('prepare', home, responses, copies));
    if (home !== null && atHome !== null) failures = listFailures([home], [atHome], 'committed');
    const [failure] = failures;
    if (failure !== undefined && failure.response.status !== 'unknown') return failures;
    this.#engaged.clear();
    const response = failure === undefined ? null : await this.#resolveDoubt(failures);
    if (failure !== undefined && response !== null) return [{ share: failure.share, response }];
    if (home !== null) deliver(home, atHome?.body);
    const homeError = atHome?.status === 'committed' ? atHome.error : undefined;
    await this.#commit(this.#listCommits(responses, atHome, copies), homeError);
    return 'done';
  }

  /** Notes what a shard needs to repeat its step, if it has an AOF. */
  #keep(share: Share, response: Response | undefined, input: Buffer, repeatable?: Buffer): void {
    const { slot, commands, writes, getsBack } = share;
    if (response?.stamp === undefined || !(writes || getsBack)) return;
    const body = repeatable ?? joinBuffers(commands);
    const home =
      share === this.#options.plan.home
        ? { count: splitReplies(body).length, borrowed: this.#listBorrowed() }
        : null;
    this.#redo.set(share, encodeRedo({ stamp: response.stamp, slot, body, input, home }));
  }

  #joinRedo(keeper: Share): Buffer | undefined {
    if (this.#redo.size === 0 || !(keeper.writes || keeper.getsBack)) return undefined;
    const others = [...this.#redo].flatMap(([share, redo]) => (share === keeper ? [] : redo));
    return others.length === 0 ? undefined : Buffer.concat(others);
  }

  #listCommits(prepared: readonly Response[], atHome: Response | null, copies: Buffer): Commit[] {
    const { home } = this.#options.plan;
    const fields = atHome?.status === 'committed' ? splitBulks(atHome.copies ?? EMPTY) : null;
    const findCommands = ({ slot }: Share): Buffer | undefined =>
      fields?.find((_, i) => i % 2 === 1 && Number(fields[i - 1]) === slot);
    if (home !== null) this.#keep(home, atHome ?? undefined, copies, findCommands(home));
    const backs = this.#lenders.map((share, index) => {
      if (fields === null) return atHome === null ? EMPTY : undefined;
      const back = findCommands(share) ?? EMPTY;
      this.#keep(share, prepared[index], back);
      return back;
    });
    const atMs = findInstant(atHome === null ? prepared : [atHome]);
    return this.#lenders.map((share, i) => ({
      back: backs[i],
      atMs,
      redo: this.#joinRedo(share),
      mayBeEvicted: prepared[i]?.mayBeEvicted === true,
    }));
  }

  /** Finds out what became of prepares whose responses were lost. Returns `null` if the transaction is committed. */
  async #resolveDoubt(failures: readonly Failure[]): Promise<Response | null> {
    const { links, context, isOver } = this.#options;
    const doubtful = failures.map(({ share }) => share.slot);
    for (; !isOver(); await sleep(context.clock, RETRY_MS)) {
      const answers = await askShards(links, this.#id, doubtful);
      const decision = decideTransaction(answers.map((each) => each && toState(each)));
      if (decision === 'commit') return null;
      if (decision === null) continue;
      // The shards may have committed without this coordinator, and forgotten. Only one that has aborted rules that out.
      const aborts = await Promise.all(
        this.#shares.map((share) => this.#call('abort', share, { mayRefuse: true })),
      );
      const statuses = new Set(aborts.map(({ status }) => status));
      if (statuses.has('aborted')) return LATER;
      if (statuses.has('committed')) return null;
      if (!aborts.some((each) => toState(each) === null)) break;
    }
    return { status: 'unknown', error: failures[0]?.response.error ?? OUTCOME_UNKNOWN };
  }

  /** @param homeError Set if the home has failed in part. */
  async #commit(commits: readonly Commit[], homeError: string | undefined): Promise<void> {
    const { onReplies } = this.#options;
    // The keys stay locked until their parts have run, so a reply that is known need not wait for that. But a part may
    // not run if its record is evicted, and a server may reject a whole value.
    const isEarly =
      homeError === undefined &&
      !this.#lenders.some(({ isAwaited }) => isAwaited) &&
      !commits.some(
        ({ mayBeEvicted, back }) =>
          mayBeEvicted || (back !== EMPTY && back?.includes(RESTORE) !== false),
      );
    if (isEarly) {
      for (const { receivers } of this.#lenders) for (const receive of receivers) receive(REPLY_OK);
      onReplies();
    }
    const responses = await Promise.all(
      this.#lenders.map((share, i) => this.#commitShare(share, requireDefined(commits[i]))),
    );
    if (!isEarly) {
      this.#lenders.forEach((share, i) => {
        const hasRun = responses[i] !== null && !share.isAwaited;
        if (hasRun) for (const receive of share.receivers) receive(REPLY_OK);
        else deliver(share, responses[i]?.body);
      });
      onReplies(findFailure(responses, homeError));
    }
    // Otherwise the shards finish by themselves.
    if (responses.includes(null)) return;
    const needsSync = this.#redo.size > 0 || undefined;
    const { links } = this.#options;
    for (const slot of this.#slots)
      void links.send({ verb: 'forget', id: this.#id, slot, needsSync });
  }

  async #commitShare(share: Share, commit: Commit): Promise<Response | null> {
    const { context, links, plan, isOver } = this.#options;
    let { back: body, atMs } = commit;
    for (; ; await sleep(context.clock, RETRY_MS)) {
      if (body === undefined && plan.home !== null) {
        const answer = await this.#call('ask', plan.home, { asker: share.slot, needsSync: true });
        if (answer.status === 'committed') [body, atMs] = [answer.body ?? EMPTY, answer.atMs];
      }
      const { redo } = commit;
      const call: Call = { verb: 'commit', id: this.#id, slot: share.slot, body, atMs, redo };
      const response = body === undefined ? LATER : await links.call(call);
      if (response.isMissing === true && commit.mayBeEvicted) await this.#evict(share);
      if (response.status === 'committed') return response;
      if (isOver()) return null;
    }
  }

  /** A cache that has evicted the record of a part may have skipped it. Its keys must not keep their old values. */
  async #evict(share: Share): Promise<void> {
    const { context, isOver } = this.#options;
    const keys = [...share.keys];
    if (keys.length === 0) return;
    const body = encodeCommand(['UNLINK', ...keys.map((key) => Buffer.from(key, 'latin1'))]);
    while ((await this.#runOwn(share, keys, body)).status !== 'done' && !isOver())
      await sleep(context.clock, RETRY_MS);
  }

  #listBorrowed(): Part['borrowed'] {
    return this.#lenders.flatMap((share) =>
      Array.from(share.lent, ([key, mode]) => [key, mode, share.slot] as const),
    );
  }

  #sendToHome(
    verb: 'read' | 'prepare',
    home: Share,
    lent: readonly Response[],
    copies: Buffer,
  ): Promise<Response> {
    const { plan, context, checkCopies, refusedAtMs } = this.#options;
    const borrowed = this.#listBorrowed();
    const error = checkCopies(
      borrowed.map(([key]) => key),
      copies,
    );
    if (error !== null) return Promise.resolve(failWith('rejected', error));
    addToCounter(context.counters, ATOMIC_BORROWED_BYTES, copies.length);
    const versions = lent.map(({ dumpVersion = Infinity }) => dumpVersion);
    const dumpVersionMax = plan.returnsValues ? Math.min(...versions) : undefined;
    const frequencies = lent.some((each) => each.frequencies !== undefined)
      ? this.#lenders.flatMap(
          (share, i) => lent[i]?.frequencies ?? Array.from(share.lent, () => -1),
        )
      : undefined;
    // A proxy of 0.2 names no time, and saves no keys.
    const unsaved = this.#lenders.flatMap((share, i) =>
      lent[i]?.atMs === undefined ? [...share.lent.keys()] : (lent[i].unsaved ?? []),
    );
    // A lender whose clock has not reached that time is behind the home, which would refuse its copy again.
    const toleratesSkew = lent.some(({ atMs = 0 }) => atMs < refusedAtMs) || undefined;
    const own = { borrowed, dumpVersionMax, frequencies, unsaved, toleratesSkew };
    return this.#sendPart(verb, home, { copies, redo: this.#joinRedo(home) }, own);
  }

  /** A watched key must not expire between the check of the watch and the instant of the transaction. */
  #describeWatch(verb: Call['verb'], share: Share, watched: WatchedKeys): Partial<Part> {
    const times = [...this.#locked.values()].map(({ expiresAtMs = Infinity }) => expiresAtMs);
    const deadlineMs = Math.min(...times);
    const isClockAhead = (this.#locked.get(share)?.atMs ?? 0) > deadlineMs;
    const needsKeys = verb === 'lock' || share === this.#options.plan.home;
    this.#watchedKeys ??= new Set(watched.keys);
    return {
      ...(needsKeys && { watched: [...this.#watchedKeys.intersection(share.keys)] }),
      ...(deadlineMs < Infinity && { deadlineMs, isClockAhead }),
    };
  }

  #sendAll(verb: Call['verb'], shares: readonly Share[]): Promise<Response[]> {
    return Promise.all(shares.map((share) => this.#sendPart(verb, share)));
  }

  /** A request with a part is never sent twice. */
  async #sendPart(
    verb: Call['verb'],
    share: Share,
    fields?: Partial<Call>,
    own?: Partial<Part>,
  ): Promise<Response> {
    const { links, common, plan, watched, inputs } = this.#options;
    const { slot, commands } = share;
    const part: Writable<Part> = {
      id: this.#id,
      slot,
      shards: this.#slots,
      home: plan.home?.slot ?? null,
      keys: [...share.keys],
      slots: [...share.slots],
      database: common.database,
      protocol: common.protocol,
      hasScripts: common.hasScripts,
      user: common.user,
      count: commands.length,
      isRead: this.#isRead,
      isTransaction: common.isTransaction && this.#shares.length === 1,
      needsMemory: share.needsMemory,
      lent: [...share.lent],
      lentBytesMax: common.lentBytesMax,
      borrowed: [],
      patienceMs: common.patienceMs,
      isWholeShard: share.isWholeShard || undefined,
      slotCount: share.slotCount,
      spansDatabases: inputs !== null || undefined,
      readsKeys: share.isAwaited || share.getsBack || undefined,
      isConditional: share.getsBack || watched !== null || inputs !== null || undefined,
    };
    if (watched !== null) Object.assign(part, this.#describeWatch(verb, share, watched));
    if (own !== undefined) Object.assign(part, own);
    const body = verb === 'lock' ? EMPTY : joinBuffers(commands);
    const call: Call = {
      verb,
      id: this.#id,
      slot,
      part,
      body,
      needsLock: this.#hasLocks || undefined,
    };
    const response = await links.send(fields === undefined ? call : { ...call, ...fields });
    const { status } = response;
    if (verb === 'lock' && watched !== null) this.#locked.set(share, response);
    if (status === 'done' || status === 'prepared' || status === 'unknown')
      this.#engaged.add(share);
    return response;
  }

  #call(verb: Call['verb'], { slot }: Share, fields: Partial<Call> = {}): Promise<Response> {
    return this.#options.links.call({ verb, id: this.#id, slot, ...fields });
  }
}

function joinCopies(lent: readonly Response[]): Buffer {
  const values = lent.flatMap(({ copies = EMPTY }) => splitBulks(copies));
  return values.length === 0 ? EMPTY : encodeCommand(values);
}

/** Returns the error that takes the place of all replies, although the transaction is committed. */
function findFailure(
  responses: readonly (Response | null)[],
  homeError: string | undefined,
): Buffer | undefined {
  if (responses.some((each) => each?.isMissing === true)) return REPLY_UNRECORDED;
  const error = homeError ?? responses.find((each) => each?.error !== undefined)?.error;
  const text = 'ERR the command has been executed, but a value could not be copied between shards';
  return error === undefined ? undefined : errorReply(`${text}: ${error.slice(1).trim()}`);
}

function listFailures(
  shares: readonly Share[],
  responses: readonly Response[],
  success: Response['status'],
): Failure[] {
  const failures: Failure[] = [];
  for (const [i, response] of responses.entries())
    if (response.status !== success) failures.push({ share: requireDefined(shares[i]), response });
  return failures;
}

/** For a request whose lost response does not matter. */
function withoutEffect(response: Response): Response {
  return response.status === 'unknown' ? LATER : response;
}

function deliver({ receivers }: Share, body: Buffer | undefined): void {
  const replies =
    receivers.length === 1 && body !== undefined ? [body] : splitReplies(body ?? EMPTY);
  receivers.forEach((receive, i) => receive(replies[i]?.length ? replies[i] : REPLY_LOST));
}
