// Forms batches of operations, each of which commits as one transaction. A key that many clients want then costs
// latency but not throughput: whatever waits for it goes together once it is free.
//
// The operations of a batch share one fate, so those of different clients must need the same shards, or wait for each
// other anyway. A pipeline counts as a whole. A batch that is slow keeps nobody waiting here, and one that meets a stuck
// key falls apart.
//
// Invariant: a client's operations run in their order. They are in one batch, or the later waits for the earlier's reply.
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import { STALE_MS } from '../../event-loop/key-locks.ts';
import type { TurnFlush } from '../../event-loop/turn-flush.ts';
import { failClient } from '../../request/fail-client.ts';
import type { Client } from '../../request/context.ts';
import { OUTCOME_UNKNOWN } from './attempt.ts';
import { LOCK_WAIT_MS } from './holds.ts';
import type { LendMode } from './messages.ts';
import { listCommands, type Operation } from './operation.ts';
import { findHomeSlot, listLendModes, needsHome } from './plan.ts';
import { type Coordinator, deliver, runBatch } from './run-batch.ts';
import { mayReadSnapshot } from './snapshot-read.ts';
import { getShards } from '../../routing/slot-shards.ts';

/** A batch ends at either limit, which bounds how long it blocks a server. */
const COMMANDS_MAX = 2048;
const BYTES_MAX = 1_048_576;
/** The last attempt before the hold time may still be waiting for a lock. */
const GRACE_MS = 1.5 * LOCK_WAIT_MS;
const REPLY_UNKNOWN = Buffer.from(OUTCOME_UNKNOWN);

interface Batch {
  readonly operations: Operation[];
  /** Operations can share a batch only if this is the same. `null` for one that stays alone. */
  readonly kind: string | null;
  /** The shard that runs the commands that do not divide, or -1. */
  home: number;
  commandCount: number;
  bytes: number;
  isStarted: boolean;
  /** True if it is first tried without locks. It then has the operations of one client. */
  isSnapshot: boolean;
  /** The shards that each of its clients needs, or `null` if they differ or do not matter. */
  shards: string | null;
  /** The shards that any of them needs. */
  allShards: ReadonlySet<number>;
  /** The keys that all of its operations have, or `null` before they were needed. */
  sharedKeys: ReadonlySet<string> | null;
  hasSeveralClients: boolean;
  /** How its operations need each of their keys, or `null` before that was needed. */
  modes: Map<string, LendMode> | null;
}

/** What a client's operations in the queue need together. */
interface Needs {
  readonly shards: Set<number>;
  name: string | undefined;
  isRead: boolean;
  commandCount: number;
}

const NO_NEEDS: Needs = { shards: new Set(), name: '', isRead: true, commandCount: 0 };

/** A batch that has started. */
interface Running {
  readonly batch: Batch;
  readonly sinceMs: number;
  /** Those without a reply. */
  readonly unfinished: Map<Operation, Operation['finish']>;
  hasKeys: boolean;
}

export class Scheduler implements TurnFlush {
  readonly #coordinator: Coordinator;
  #queue: Operation[] = [];
  /** The batch that writes each key, until its locks are released. */
  readonly #writers = new Map<string, Batch>();
  /** The batch of each client that has one without its replies. */
  readonly #current = new Map<Client, Batch>();
  readonly #firstAwaited = new WeakMap<Operation, Batch>();
  /** The batch behind which each operation has last checked its watch. */
  readonly #checkedBehind = new WeakMap<Operation, Batch | 'wait' | null>();
  readonly #running = new Set<Running>();
  #isScheduled = false;

  constructor(coordinator: Coordinator) {
    this.#coordinator = coordinator;
  }

  get isIdle(): boolean {
    return this.#queue.length + this.#running.size === 0;
  }

  add(operation: Operation): void {
    this.#queue.push(operation);
    this.#schedule();
  }

  tick(): void {
    const { loop, timeouts } = this.#coordinator.context;
    this.#noteSlowBatch();
    for (const running of this.#running) {
      const waitedMs = loop.runningMs - running.sinceMs;
      if (waitedMs >= STALE_MS) this.#releaseKeys(running);
      if (waitedMs < GRACE_MS) continue;
      // A shard that is frozen answers nothing, and the shards finish the transaction by themselves.
      for (const [{ startMs, hasScripts, commands }, finish] of running.unfinished) {
        const mayBeSlow = hasScripts || commands.some(({ usesAnyKey }) => usesAnyKey);
        if (!mayBeSlow && loop.runningMs - startMs >= timeouts.deadlines.commandWaitMs + GRACE_MS)
          finish(REPLY_UNKNOWN);
      }
    }
  }

  #noteSlowBatch(): void {
    const [oldest] = this.#running;
    const { runningMs } = this.#coordinator.context.loop;
    this.#coordinator.hasSlowBatch = runningMs - (oldest?.sinceMs ?? runningMs) >= STALE_MS;
  }

  /** Must be called once all operations of a client's batch have finished. */
  #onReplied(client: Client, batch: Batch): void {
    if (this.#current.get(client) !== batch) return;
    this.#current.delete(client);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#queue.length === 0) return;
    // Much of the cost is per batch, so it grows for as long as those of the backend connections do.
    this.#coordinator.context.loop.requests.gather(this.#isScheduled ? null : this);
    this.#isScheduled = true;
  }

  flushTurn(): void {
    const all = this.#queue;
    const errors = all.map((operation) => operation.findObstacle());
    this.#isScheduled = false;
    this.#queue = [];
    for (const batch of this.#formBatches(all.filter((_, i) => errors[i] === null)))
      void this.#run(batch);
    errors.forEach((error, i) => error !== null && all[i]?.finish(error));
  }

  /** Returns the batches that can start now. The other operations go back into the queue. */
  #formBatches(queue: readonly Operation[]): Batch[] {
    const { context } = this.#coordinator;
    const snapshots = new Set(queue.filter((operation) => mayReadSnapshot(context, operation)));
    // Reads without locks share a batch only with writes.
    const needs =
      snapshots.size === queue.length ? null : listNeeds(queue, getShards(context.table));
    const formed: Batch[] = [];
    /** Unrelated operations on the same shards share a batch too, which saves messages. */
    const byShards = new Map<string, Batch>();
    const waiting = new Set<Client>();
    /** The free keys of operations that later ones would otherwise keep passing. */
    const wanted = new Set<string>();
    for (const operation of queue) {
      const { client } = operation;
      if (waiting.has(client)) {
        this.#queue.push(operation);
        this.#checkWatch(operation, 'wait');
        continue;
      }
      const related = this.#findRelated(operation, wanted);
      const batch =
        related === 'wait' || related?.isStarted === true
          ? null
          : this.#place(
              operation,
              related,
              needs?.get(client) ?? NO_NEEDS,
              snapshots.has(operation),
              byShards,
            );
      if (batch === null) {
        if (this.#isPassed(operation, related))
          for (const key of listKeys(operation)) wanted.add(key);
        waiting.add(client);
        this.#queue.push(operation);
        this.#checkWatch(operation, related);
      } else if (batch.operations.length === 1) formed.push(batch);
    }
    return formed;
  }

  /** Adds an operation to the related batch, or else to one for its shards. Returns `null` if it must wait. */
  #place(
    operation: Operation,
    related: Batch | null,
    needs: Needs,
    isSnapshot: boolean,
    byShards: Map<string, Batch>,
  ): Batch | null {
    const own = this.#describe(operation, needs, isSnapshot);
    const isShared = related === null && !own.isSnapshot;
    const name = isShared ? `${own.kind} ${needs.isRead} ${own.home} ${own.shards}` : '';
    let batch = related ?? byShards.get(name);
    if (related !== null) {
      if (!sharesFate(related, own, operation) || !canJoin(related, own, operation)) return null;
    } else if (
      batch?.shards !== own.shards ||
      // The rest of a pipeline would have to wait for its start.
      batch.commandCount + needs.commandCount > COMMANDS_MAX ||
      !canJoin(batch, own, operation)
    ) {
      batch = { ...own, commandCount: 0, bytes: 0 };
      if (isShared) byShards.set(name, batch);
    }
    this.#join(requireDefined(batch), operation, own);
    return requireDefined(batch);
  }

  /** Ends an operation that waits if the batch before it has changed a watched key. Its rivals all find out at once. */
  #checkWatch(operation: Operation, related: Batch | 'wait' | null): void {
    if (operation.watched === null || this.#checkedBehind.get(operation) === related) return;
    this.#checkedBehind.set(operation, related);
    void operation.watched.mayBeUnchanged().then((mayBeUnchanged) => {
      const index = mayBeUnchanged ? -1 : this.#queue.indexOf(operation);
      return index >= 0 && this.#queue.splice(index, 1)[0]?.finish(null);
    });
  }

  /** Checks whether an operation has waited for more than one batch. One that is stuck must not hold up further keys. */
  #isPassed(operation: Operation, related: Batch | 'wait' | null): boolean {
    if (related === null || related === 'wait') return true;
    return getOrCreate(this.#firstAwaited, operation, () => related) !== related;
  }

  #describe(operation: Operation, needs: Needs, isSnapshot: boolean): Batch {
    const { commands, database, protocol, hasScripts, user, watched, inputs } = operation;
    const { context } = this.#coordinator;
    const shards = getShards(context.table);
    const whole = isSnapshot ? undefined : commands.find((command) => needsHome(command, shards));
    return {
      operations: [],
      kind:
        (watched ?? inputs) === null
          ? `${database} ${protocol} ${hasScripts && JSON.stringify(user)}`
          : null,
      home: whole === undefined ? -1 : requireDefined(shards[findHomeSlot(whole)]),
      commandCount: commands.length,
      bytes: commands.reduce((sum, { bytes }) => sum + bytes.length, 0),
      isStarted: false,
      isSnapshot,
      shards: isSnapshot
        ? null
        : (needs.name ??= [...needs.shards].toSorted((a, b) => a - b).join()),
      allShards: needs.shards,
      sharedKeys: null,
      hasSeveralClients: false,
      modes: null,
    };
  }

  /** Returns the batch that has the operation's client or writes its keys, or `wait` if there are several. */
  #findRelated(
    { client, commands }: Operation,
    wanted: ReadonlySet<string>,
  ): Batch | 'wait' | null {
    let related = this.#current.get(client) ?? null;
    if (this.#writers.size + wanted.size === 0) return related;
    for (const { keys } of commands) {
      for (const key of keys) {
        const writer = this.#writers.get(key);
        if (writer === undefined && wanted.has(key)) return 'wait';
        if (writer !== undefined && writer !== (related ??= writer)) return 'wait';
      }
    }
    return related;
  }

  #join(batch: Batch, operation: Operation, own: Batch): void {
    const { client, commands, isRead } = operation;
    // Otherwise each batch would keep the one before it alive, for as long as its client is never idle.
    this.#firstAwaited.delete(operation);
    this.#checkedBehind.delete(operation);
    const [first = operation] = batch.operations;
    batch.isSnapshot &&= own.isSnapshot;
    batch.hasSeveralClients ||= first.client !== client;
    if (batch.shards !== own.shards) {
      batch.shards = null;
      batch.allShards = batch.allShards.union(own.allShards);
    }
    batch.sharedKeys &&= batch.sharedKeys.intersection(listKeys(operation));
    if (batch.modes !== null)
      for (const [key, mode] of listLendModes(commands)) batch.modes.set(key, mode);
    batch.operations.push(operation);
    batch.commandCount += own.commandCount;
    batch.bytes += own.bytes;
    batch.home = Math.max(batch.home, own.home);
    this.#current.set(client, batch);
    if (!isRead)
      for (const { keys } of commands) for (const key of keys) this.#writers.set(key, batch);
  }

  async #run(batch: Batch): Promise<void> {
    const sinceMs = this.#coordinator.context.loop.runningMs;
    const running: Running = { batch, sinceMs, unfinished: new Map(), hasKeys: true };
    batch.isStarted = true;
    this.#running.add(running);
    const last = new Map(batch.operations.map((operation) => [operation.client, operation]));
    let operations = batch.operations.map((operation): Operation => {
      const finish: Operation['finish'] = (result) => {
        if (!running.unfinished.delete(operation)) return;
        if (last.get(operation.client) === operation) this.#onReplied(operation.client, batch);
        operation.finish(result);
      };
      running.unfinished.set(operation, finish);
      return { ...operation, finish };
    });
    try {
      const { reads } = this.#coordinator;
      const first = requireDefined(operations[0]);
      const commands = batch.isSnapshot ? listCommands(operations) : null;
      let result = commands === null ? 'changing' : await reads.read(first, commands, false);
      if (commands !== null && result === 'unmeasured')
        result = await reads.read(first, commands, true);
      if (result === 'unavailable')
        operations = operations.map((each) => ({ ...each, snapshotFailure: 'unavailable' }));
      if (typeof result !== 'string') deliver(operations, result);
      else await runBatch(this.#coordinator, operations, () => this.#releaseKeys(running));
    } catch (error) {
      for (const client of last.keys()) failClient(client, error);
    }
    this.#running.delete(running);
    this.#noteSlowBatch();
    for (const client of last.keys()) this.#onReplied(client, batch);
    this.#releaseKeys(running);
  }

  #releaseKeys(running: Running): void {
    if (!running.hasKeys) return;
    running.hasKeys = false;
    for (const { commands, isRead } of running.batch.operations) {
      if (!isRead)
        for (const { keys } of commands) for (const key of keys) this.#writers.delete(key);
    }
    this.#schedule();
  }
}

function listNeeds(queue: readonly Operation[], shards: Int16Array): Map<Client, Needs> {
  const all = new Map<Client, Needs>();
  const create = (): Needs => ({
    shards: new Set(),
    name: undefined,
    isRead: true,
    commandCount: 0,
  });
  for (const { client, commands, isRead } of queue) {
    const needs = getOrCreate(all, client, create);
    needs.isRead &&= isRead;
    needs.commandCount += commands.length;
    for (const { slots } of commands)
      for (const slot of slots) needs.shards.add(shards[slot] ?? -1);
  }
  return all;
}

function listKeys({ commands }: Operation): Set<string> {
  return new Set(commands.flatMap(({ keys }) => keys));
}

/** Checks whether the operations of a batch would be stuck anyway if one that has to follow it is. */
function sharesFate(batch: Batch, own: Batch, operation: Operation): boolean {
  const [first = operation] = batch.operations;
  if (!batch.hasSeveralClients && first.client === operation.client) return true;
  if (own.allShards.isSubsetOf(batch.allShards)) return true;
  batch.sharedKeys ??= batch.operations.map(listKeys).reduce((a, b) => a.intersection(b));
  return !batch.sharedKeys.isDisjointFrom(listKeys(operation));
}

/** Checks whether a key would be copied as a whole, although one of its users only needs a stand-in. */
function forcesCopy(batch: Batch, own: Batch, { commands }: Operation): boolean {
  if (batch.home < 0 && own.home < 0) return false;
  const modes = (batch.modes ??= listLendModes(listCommands(batch.operations)));
  return listLendModes(commands)
    .entries()
    .some(([key, mode]) => (modes.get(key) ?? mode) !== mode);
}

function canJoin(batch: Batch, own: Batch, operation: Operation): boolean {
  if (own.kind === null || batch.kind !== own.kind) return false;
  if (batch.home >= 0 && own.home >= 0 && batch.home !== own.home) return false;
  return (
    batch.commandCount + own.commandCount <= COMMANDS_MAX &&
    batch.bytes + own.bytes <= BYTES_MAX &&
    !forcesCopy(batch, own, operation)
  );
}
