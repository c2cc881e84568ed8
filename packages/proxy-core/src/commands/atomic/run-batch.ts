// Runs operations as one transaction, and learns from each attempt that a shard turns away.
import { requireDefined, sleep } from '@undermoon/runtime';
import {
  errorReply,
  execAbortReply,
  REPLY_ABANDONED,
  REPLY_LOCKED,
  REPLY_SLOT_DOWN,
} from '../../protocol/replies.ts';
import type { AtomicCommand, Inputs } from '../../request/atomic.ts';
import type { ProxyContext } from '../../request/context.ts';
import { addToCounter, ATOMIC_CONFLICTS } from '../../stats/loop-counters.ts';
import { Attempt, type AttemptOptions, type Failure, type Outcome } from './attempt.ts';
import { checkCopies, refuseCopy } from './copy-costs.ts';
import { listCommands, type Operation } from './operation.ts';
import { type Plan, planShares } from './plan.ts';
import type { ShardLinks } from './shard-links.ts';
import type { SnapshotReads } from './snapshot-read.ts';
import { getShards } from '../../routing/slot-shards.ts';

/** Larger values are copied only once it is known that the home's are no smaller. */
const UNSIZED_BYTES_MAX = 262_144;
const PATIENCE_MS = 1000;
const DELAY_MS_MAX = 50;
/** For how long a key that was found locked is waited for at the first attempt. */
const HOT_MS = 1000;
const HOT_KEYS_MAX = 10_000;
const REPLY_UNORDERED = errorReply(
  'CROSSSLOT the transaction copies a key between shards, and has another command that may use any key of that shard, such as FLUSHDB or KEYS; send that command separately, or use the same {tag} in the keys',
);

/** What the batches of one event loop share. */
export interface Coordinator {
  /** The context of the standalone port. */
  readonly context: ProxyContext;
  readonly links: ShardLinks;
  readonly reads: SnapshotReads;
  /** The `DataLoop.nowMs` until which each key counts as contended. */
  readonly hotKeys: Map<string, number>;
  /** True while a batch has been running for as long as makes a lock stale. */
  hasSlowBatch: boolean;
  isStopped: boolean;
}

/**
 * Finishes every operation, and resolves once their keys are unlocked.
 * @param onStuck Called when they have to wait for a lock that may last.
 */
export async function runBatch(
  coordinator: Coordinator,
  operations: readonly Operation[],
  onStuck: () => void,
): Promise<void> {
  const missed: Operation[] = [];
  const catchMiss = (operation: Operation): Operation => {
    const { rerun } = operation;
    if (rerun === null) return operation;
    const finish: Operation['finish'] = (result) => {
      const reply = Buffer.isBuffer(result) ? undefined : result?.[0];
      const next = reply && rerun(reply);
      if (next === undefined) operation.finish(result);
      else if (Buffer.isBuffer(next)) operation.finish([next]);
      else missed.push({ ...operation, commands: [next] });
    };
    return { ...operation, finish };
  };
  await runTogether(coordinator, operations.map(catchMiss), onStuck);
  // One at a time, and ahead of those that wait for their keys: a script changes which keys the next one computes.
  for (const operation of missed) await runBatch(coordinator, [operation], onStuck);
}

/** Finishes operations, given the replies to all their commands. */
export function deliver(operations: readonly Operation[], replies: readonly Buffer[]): void {
  let at = 0;
  for (const { finish, commands } of operations) finish(replies.slice(at, (at += commands.length)));
}

async function runTogether(
  coordinator: Coordinator,
  operations: readonly Operation[],
  onStuck: () => void,
): Promise<void> {
  if (await new BatchRun(coordinator, operations, onStuck).run()) return;
  // One of them has spoiled it for all.
  const runInOrder = async (own: readonly Operation[]): Promise<void> => {
    for (const operation of own) {
      const error = operation.findObstacle();
      if (error === null) await new BatchRun(coordinator, [operation], onStuck).run();
      else operation.finish(error);
    }
  };
  await Promise.all(
    Map.groupBy(operations, ({ client }) => client)
      .values()
      .map(runInOrder),
  );
}

class BatchRun {
  readonly #coordinator: Coordinator;
  readonly #operations: readonly Operation[];
  readonly #first: Operation;
  readonly #onStuck: () => void;
  readonly #commands: readonly AtomicCommand[];
  readonly #replies: Buffer[] = [];
  readonly #isRead: boolean;
  readonly #untilMs: number;
  readonly #contended = new Set<number>();
  /** Slots that each count as a shard, because this proxy's routing table is behind. */
  readonly #spread = new Set<number>();
  #largest: { readonly shard: number; readonly size: number } | null = null;
  /** True once a lock has outlasted a wait. A write then takes its own locks, and so can still be dropped. */
  #wasBusy = false;
  #wasStuck = false;
  #attemptCount = 0;
  #refusedAtMs = 0;
  /** The reply if time runs out. */
  #error = REPLY_SLOT_DOWN;

  constructor(coordinator: Coordinator, operations: readonly Operation[], onStuck: () => void) {
    const { context } = coordinator;
    this.#onStuck = onStuck;
    this.#coordinator = coordinator;
    this.#operations = operations;
    this.#first = requireDefined(operations[0]);
    this.#commands = listCommands(operations);
    this.#isRead = operations.every(({ isRead }) => isRead);
    this.#untilMs = this.#first.startMs + context.timeouts.deadlines.commandWaitMs;
  }

  /** Returns `false` if nothing has run, and the operations must be tried one by one. */
  async run(): Promise<boolean> {
    const { context } = this.#coordinator;
    for (; ; this.#attemptCount++) {
      if (this.#isAbandoned())
        return this.#operations.length === 1 && this.#reject(REPLY_ABANDONED);
      const plan = this.#plan();
      // A lender runs its own commands after it has lent its keys, and before they come back, whatever their order was.
      if (plan?.shares.some(({ isWholeShard, lent }) => isWholeShard && lent.size > 0) === true)
        return this.#operations.length === 1 && this.#reject(REPLY_UNORDERED);
      const attempt = plan && this.#createAttempt(plan);
      let outcome: Outcome = [];
      // A transaction that is going to fail must not wait in line, or make others wait.
      if (this.#contended.size > 0 && (await this.#first.watched?.mayBeUnchanged()) === false)
        return this.#finishAll(null);
      if (plan !== null && attempt !== null) {
        const isDirect =
          (this.#first.watched ?? this.#first.inputs) === null &&
          (this.#isRead || !this.#wasBusy) &&
          plan.shares.length <= 1;
        outcome = await (isDirect ? attempt.runDirectly() : attempt.runWithLocks());
      }
      if (outcome === 'done') return true;
      if (outcome === 'changed') return this.#finishAll(null);
      const fatal =
        plan && outcome.map((failure) => this.#learn(plan, failure)).find((each) => each !== null);
      if (fatal?.mayHaveRun === true) return this.#finishAll(fatal.error);
      if (fatal) return this.#operations.length === 1 && this.#reject(fatal.error);
      if (attempt?.hasUsedWatch === true && this.#first.inputs === null)
        return this.#finishAll(null);
      const stuck = outcome.find(({ response }) => response.isStuck === true);
      if (stuck !== undefined) {
        this.#wasStuck = true;
        this.#onStuck();
        if (this.#operations.length > 1) return false;
        // It waits there without any other lock.
        this.#contended.clear();
        this.#contended.add(stuck.share.shard);
      }
      if (this.#isOver()) return this.#finishAll(this.#error);
      const isInformed =
        outcome.length > 0 &&
        outcome.every(
          ({ response }) => response.status !== 'later' && response.status !== 'unknown',
        );
      if (!isInformed || this.#attemptCount > 3)
        await sleep(context.clock, Math.min(DELAY_MS_MAX, 2 ** this.#attemptCount));
    }
  }

  readonly #isOver = (): boolean =>
    this.#coordinator.isStopped || this.#coordinator.context.loop.runningMs >= this.#untilMs;

  /** See `backend/abandoned-writes.ts`. A read overwrites nothing, so it always gets one attempt. */
  readonly #isAbandoned = (): boolean =>
    (!this.#isRead || this.#attemptCount > 0) &&
    this.#operations.some(({ client }) => client.hasGivenUp);

  #getShards(): Int16Array {
    const { table } = this.#coordinator.context;
    const shards = this.#spread.size === 0 ? getShards(table) : getShards(table).slice();
    for (const slot of this.#spread) shards[slot] = slot;
    return shards;
  }

  /** Returns `null` while a slot has no owner. */
  #plan(): Plan | null {
    const shards = this.#getShards();
    const { placement } = this.#coordinator.context;
    const { watched, inputs } = this.#first;
    const locked =
      inputs?.reads.flatMap(({ keys, slots }) =>
        keys.map((key, i) => [key, requireDefined(slots[i])] as const),
      ) ??
      watched?.keys.map((key) => [key, placement.getLatin1Slot(key)] as const) ??
      [];
    const isCovered = (slot: number): boolean => requireDefined(shards[slot]) >= 0;
    if (
      !this.#commands.every(({ slots }) => slots.every(isCovered)) ||
      !locked.every(([, slot]) => isCovered(slot))
    )
      return null;
    const onReply = (index: number, reply: Buffer): void => void (this.#replies[index] = reply);
    return planShares({
      commands: this.#commands,
      locked,
      shards,
      placement,
      largest: this.#largest?.shard ?? null,
      onReply,
    });
  }

  #planInputs({ shares }: Plan, { reads, derive }: Inputs): AttemptOptions['inputs'] {
    const replies: Buffer[] = [];
    const onReply = (index: number, reply: Buffer): void => void (replies[index] = reply);
    const { commands } = requireDefined(shares.find((share) => share.commands.length > 0));
    const apply = (): boolean => {
      const derived = derive(replies);
      if (derived !== null) commands.splice(0, commands.length, ...derived);
      return derived !== null;
    };
    const shards = this.#getShards();
    const { placement } = this.#coordinator.context;
    return {
      plan: planShares({ commands: reads, locked: [], shards, placement, largest: null, onReply }),
      apply,
    };
  }

  #createAttempt(plan: Plan): Attempt {
    const { context, links, hotKeys } = this.#coordinator;
    const { database, protocol, hasScripts, user, watched, inputs } = this.#first;
    const { borrowedBytesMax } = context.options;
    const isHot = (key: string): boolean => (hotKeys.get(key) ?? 0) > context.loop.nowMs;
    // Whoever has the first of several hot locks rarely has to wait for the others.
    const hot =
      hotKeys.size === 0 ? undefined : plan.shares.find(({ keys }) => [...keys].some(isHot));
    if (hot !== undefined && this.#attemptCount === 0 && !this.#isOver())
      this.#contended.add(hot.shard);
    const sizedBytesMax = 2 * (this.#largest?.size ?? UNSIZED_BYTES_MAX / 2);
    const common = {
      database,
      protocol,
      hasScripts,
      user,
      isRead: this.#isRead,
      isTransaction: this.#operations.some(
        (each) => each.isTransaction || each.commands.length > 1,
      ),
      lentBytesMax: plan.isHomeFree ? Math.min(borrowedBytesMax, sizedBytesMax) : borrowedBytesMax,
      patienceMs: PATIENCE_MS * Math.min(5, 1 + this.#attemptCount),
    };
    const onContended = (key: string): void => this.#noteConflict(key);
    const onReplies = (error?: Buffer): unknown =>
      error === undefined ? deliver(this.#operations, this.#replies) : this.#finishAll(error);
    return new Attempt({
      context,
      links,
      plan,
      common,
      contended: this.#contended,
      waitsWhenStuck: this.#wasStuck,
      suspectsOutage:
        this.#coordinator.hasSlowBatch || this.#first.snapshotFailure === 'unavailable',
      refusedAtMs: this.#refusedAtMs,
      watched,
      inputs: inputs && this.#planInputs(plan, inputs),
      isOver: this.#isOver,
      isAbandoned: this.#isAbandoned,
      onContended,
      checkCopies: (keys, copies) => checkCopies(context, this.#commands, keys, copies),
      onReplies,
    });
  }

  /** Adapts the next attempt to a failure, or returns what ends the batch. */
  #learn(plan: Plan, { share, response }: Failure): { error: Buffer; mayHaveRun?: boolean } | null {
    const { status, key, size = 0 } = response;
    const { context } = this.#coordinator;
    const { options } = context;
    const error = response.error === undefined ? null : Buffer.from(response.error, 'latin1');
    if (status === 'rejected' || (status === 'unknown' && this.#isRead && size > 0))
      return { error: error ?? this.#error };
    if (status === 'unknown' && !this.#isRead)
      return { error: error ?? this.#error, mayHaveRun: true };
    if (status === 'refused' && share === plan.home) this.#refusedAtMs = response.atMs ?? 0;
    if (status === 'large') {
      const before = this.#largest?.size ?? 0;
      const isTooLarge = plan.isHomeFree ? Math.min(size, before) > options.borrowedBytesMax : true;
      if (isTooLarge) return { error: refuseCopy(context, this.#commands, key, size) };
      if (size > before) this.#largest = { shard: share.shard, size };
    } else if (status === 'spread') for (const slot of share.slots) this.#spread.add(slot);
    else if (status === 'busy') {
      this.#error = REPLY_LOCKED;
      this.#wasBusy = true;
      this.#contended.add(share.shard);
      this.#noteConflict(key);
    } else {
      this.#error = error ?? this.#describeUnserved(share.slot);
      // Locking a failing shard first keeps the others free meanwhile.
      if (status !== 'moved' && this.#attemptCount > 0) this.#contended.add(share.shard);
    }
    return null;
  }

  #describeUnserved(slot: number): Buffer {
    const { commandWaitMs } = this.#coordinator.context.timeouts.deadlines;
    return errorReply(`CLUSTERDOWN no proxy served slot ${slot} within ${commandWaitMs} ms`);
  }

  #noteConflict(key: string | undefined): void {
    const { hotKeys, context } = this.#coordinator;
    addToCounter(context.counters, ATOMIC_CONFLICTS, this.#operations.length);
    if (key === undefined) return;
    if (hotKeys.size >= HOT_KEYS_MAX) hotKeys.clear();
    hotKeys.set(key, context.loop.nowMs + HOT_MS);
  }

  #reject(error: Buffer): true {
    return this.#finishAll(this.#first.isTransaction ? execAbortReply(error) : error);
  }

  #finishAll(result: Buffer | null): true {
    for (const { finish } of this.#operations) finish(result);
    return true;
  }
}
