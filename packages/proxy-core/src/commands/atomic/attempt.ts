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
import { splitReplies } from './exchange.ts';
import { type DirectPart, EMPTY, LATER, type Part, type Response, splitBulks } from './messages.ts';
import type { Plan, Share } from './plan.ts';
import { askShards, toState } from './recovery.ts';
import type { Call, ShardLinks } from './shard-links.ts';

const ID_PREFIX = randomBytes(9).toString('base64url');
let idCount = 0;
const RETRY_MS = 20;
const REPLY_LOST = errorReply(
  'ERR connection to a shard was lost, the command has been committed but its reply is missing',
);
const OUTCOME_UNKNOWN =
  '-ERR no reply from a shard for too long, the command may have been executed\r\n';

/** A response that ends an attempt. After `unknown` it may have run. */
export interface Failure {
  readonly share: Share;
  readonly response: Response;
}

/** `changed`: a watched key has changed. `recent`: a read without locks has seen keys that were just written. */
export type Outcome = 'done' | 'changed' | 'recent' | readonly Failure[];

export interface AttemptOptions {
  readonly context: ProxyContext;
  readonly links: ShardLinks;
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
  readonly watched: WatchedKeys | null;
  /** The plan of the operation's `Inputs`, and the step that completes `plan` from its replies, or returns `false`. */
  readonly inputs: { readonly plan: Plan; readonly apply: () => boolean } | null;
  readonly isOver: () => boolean;
  /** True once a client has timed out. It may have written again since, to a key that is not locked yet. */
  readonly isAbandoned: () => boolean;
  /** Called with a key that had to be waited for. */
  readonly onContended: (key: string) => void;
  /** Called once the commands are committed and have their replies, which can be before all have run. */
  readonly onReplies: () => void;
}

export class Attempt {
  /** True once the watch has been checked, which ends it. */
  hasUsedWatch = false;
  readonly #options: AttemptOptions;
  readonly #id = `${ID_PREFIX}${(++idCount).toString(36)}`;
  readonly #shares: readonly Share[];
  readonly #lenders: readonly Share[];
  /** The shards that may have locks or a record. */
  readonly #engaged = new Set<Share>();

  constructor(options: AttemptOptions) {
    const { shares, home } = options.plan;
    this.#options = options;
    this.#shares = shares;
    this.#lenders = home === null ? shares : shares.filter((share) => share !== home);
  }

  /**
   * Runs the commands without locks: those of one shard, or reads. These show one instant if no key was written while
   * any of them was under way.
   */
  async runDirectly(): Promise<Outcome> {
    const isAlone = this.#shares.length === 1;
    const startUs = readMicroseconds();
    let isSnapshot = true;
    const responses = await Promise.all(
      this.#shares.map(async (share) => {
        const response = await this.#run(share, isAlone);
        isSnapshot &&= (response.ageUs ?? 0) > ((readMicroseconds() - startUs) | 0);
        return response;
      }),
    );
    const failures = listFailures(this.#shares, responses, 'done');
    if (failures.length > 0) return failures;
    if (!isAlone && !isSnapshot) return 'recent';
    this.#shares.forEach((share, i) => deliver(share, responses[i]?.body));
    this.#options.onReplies();
    return 'done';
  }

  #run(share: Share, isAlone: boolean): Promise<Response> {
    const { links, common } = this.#options;
    const { slot, commands } = share;
    const direct: DirectPart = {
      keys: [...share.keys],
      slots: [...share.slots],
      count: commands.length,
      isRead: common.isRead,
      isTransaction: common.isTransaction && isAlone,
      database: common.database,
      protocol: common.protocol,
      hasScripts: common.hasScripts === true,
      user: common.user,
    };
    return links.send({
      verb: 'run',
      id: '',
      slot,
      direct,
      body: join(commands),
      mayWait: isAlone,
    });
  }

  async runWithLocks(): Promise<Outcome> {
    const outcome =
      (await this.#lock()) ?? (await (this.#options.common.isRead ? this.#read() : this.#write()));
    // What is left are locks and prepared parts of an attempt that one shard has turned away.
    for (const share of this.#engaged) void this.#call('abort', share);
    return outcome;
  }

  /** Takes the contended locks. With WATCH it takes all, because only then can the watched keys no longer change. */
  async #lock(): Promise<Outcome | null> {
    const { contended, watched, inputs, isAbandoned } = this.#options;
    for (const share of this.#shares) {
      if (!contended.has(share.shard)) continue;
      const response = await this.#sendPart('lock', share, { mayWait: true });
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
    this.hasUsedWatch = true;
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
          { body: join(commands) },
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
    const responses = await this.#sendAll('read', this.#lenders);
    let failures = listFailures(this.#lenders, responses, 'done');
    const atHome =
      home === null || failures.length > 0 ? null : await this.#sendToHome('read', home, responses);
    if (home !== null && atHome !== null) failures = listFailures([home], [atHome], 'done');
    if (failures.length > 0) return failures;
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
    const atHome = home === null ? null : await this.#sendToHome('prepare', home, responses);
    if (home !== null && atHome !== null) failures = listFailures([home], [atHome], 'committed');
    const [failure] = failures;
    if (failure !== undefined && failure.response.status !== 'unknown') return failures;
    this.#engaged.clear();
    const response = failure === undefined ? null : await this.#resolveDoubt(failures);
    if (failure !== undefined && response !== null) return [{ share: failure.share, response }];
    if (home !== null) deliver(home, atHome?.body);
    await this.#commit(atHome?.status === 'committed' ? splitBulks(atHome.copies ?? EMPTY) : null);
    return 'done';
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

  /** @param backs From the home: each shard, followed by its commands. `null` if they are not known. */
  async #commit(backs: readonly Buffer[] | null): Promise<void> {
    const { onReplies } = this.#options;
    // The keys stay locked until their parts have run, so a reply that is known need not wait for that.
    const isEarly = !this.#lenders.some(({ isAwaited }) => isAwaited);
    if (isEarly) {
      for (const { receivers } of this.#lenders) for (const receive of receivers) receive(REPLY_OK);
      onReplies();
    }
    const responses = await Promise.all(
      this.#lenders.map((share) => this.#commitShare(share, backs)),
    );
    if (!isEarly) {
      this.#lenders.forEach((share, i) => deliver(share, responses[i]?.body));
      onReplies();
    }
    // Otherwise the shards finish by themselves.
    if (!responses.includes(null))
      for (const share of this.#shares) void this.#call('forget', share);
  }

  async #commitShare(share: Share, backs: readonly Buffer[] | null): Promise<Response | null> {
    const { context, plan, isOver } = this.#options;
    const at = backs?.findIndex((field, i) => i % 2 === 0 && Number(field) === share.slot) ?? -1;
    let body = plan.home === null || (backs !== null && at < 0) ? EMPTY : backs?.[at + 1];
    for (; ; await sleep(context.clock, RETRY_MS)) {
      if (body === undefined && plan.home !== null) {
        const answer = await this.#call('ask', plan.home, { asker: share.slot });
        if (toState(answer) !== null) body = answer.body ?? EMPTY;
      }
      const response = body === undefined ? LATER : await this.#call('commit', share, { body });
      if (response.status === 'committed') return response;
      if (response.status === 'unsupported' || isOver()) return null;
    }
  }

  #sendToHome(verb: 'read' | 'prepare', home: Share, lent: readonly Response[]): Promise<Response> {
    const { plan, context } = this.#options;
    const values = lent.flatMap(({ copies = EMPTY }) => splitBulks(copies));
    const copies = values.length === 0 ? EMPTY : encodeCommand(values);
    addToCounter(context.counters, ATOMIC_BORROWED_BYTES, copies.length);
    const borrowed = this.#lenders.flatMap((share) =>
      Array.from(share.lent, ([key, mode]) => [key, mode, share.slot] as const),
    );
    const versions = lent.map(({ dumpVersion = Infinity }) => dumpVersion);
    const dumpVersionMax = plan.returnsValues ? Math.min(...versions) : undefined;
    return this.#sendPart(verb, home, { copies }, { borrowed, dumpVersionMax });
  }

  #sendAll(verb: Call['verb'], shares: readonly Share[]): Promise<Response[]> {
    return Promise.all(shares.map((share) => this.#sendPart(verb, share)));
  }

  /** A request with a part is never sent twice. */
  async #sendPart(
    verb: Call['verb'],
    share: Share,
    fields: Partial<Call> = {},
    own: Partial<Part> = {},
  ): Promise<Response> {
    const { links, common, plan } = this.#options;
    const { slot, commands } = share;
    const part: Part = {
      id: this.#id,
      slot,
      shards: this.#shares.map((each) => each.slot),
      home: plan.home?.slot ?? null,
      keys: [...share.keys],
      slots: [...share.slots],
      count: commands.length,
      needsMemory: share.needsMemory,
      lent: [...share.lent],
      borrowed: [],
      ...common,
      isTransaction: common.isTransaction && this.#shares.length === 1,
      ...own,
    };
    const body = verb === 'lock' ? EMPTY : join(commands);
    const response = await links.send({
      verb,
      id: this.#id,
      slot,
      part,
      body,
      needsLock: this.hasUsedWatch,
      ...fields,
    });
    const { status } = response;
    if (status === 'done' || status === 'prepared' || status === 'unknown')
      this.#engaged.add(share);
    return response;
  }

  #call(verb: Call['verb'], { slot }: Share, fields: Partial<Call> = {}): Promise<Response> {
    return this.#options.links.call({ verb, id: this.#id, slot, ...fields });
  }
}

function join(commands: readonly Buffer[]): Buffer | undefined {
  return commands.length === 1 ? commands[0] : Buffer.concat(commands);
}

function listFailures(
  shares: readonly Share[],
  responses: readonly Response[],
  success: Response['status'],
): Failure[] {
  return responses.flatMap((response, i) =>
    response.status === success ? [] : { share: requireDefined(shares[i]), response },
  );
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
