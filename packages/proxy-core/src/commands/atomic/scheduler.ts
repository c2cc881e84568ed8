// Forms batches of operations, each of which commits as one transaction. A key that many clients want then costs
// latency but not throughput: whatever waits for it goes together once it is free.
//
// Invariant: a client's operations run in their order. They are in one batch, or the later waits for the earlier's reply.
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import type { TurnFlush } from '../../event-loop/turn-flush.ts';
import { failClient } from '../../request/fail-client.ts';
import type { Client } from '../../request/context.ts';
import type { Operation } from './operation.ts';
import { findHomeSlot, needsHome } from './plan.ts';
import { type Coordinator, runBatch } from './run-batch.ts';
import { getShards } from '../../routing/slot-shards.ts';

/** A batch ends at either limit, which bounds how long it blocks a server. */
const COMMANDS_MAX = 2048;
const BYTES_MAX = 1_048_576;

interface Batch {
  readonly operations: Operation[];
  /** Operations can share a batch only if this is the same. `null` for one that stays alone. */
  readonly kind: string | null;
  /** The shard that runs the commands that do not divide, or -1. */
  home: number;
  commandCount: number;
  bytes: number;
  isStarted: boolean;
}

export class Scheduler implements TurnFlush {
  readonly #coordinator: Coordinator;
  #queue: Operation[] = [];
  /** The batch that writes each key, until its locks are released. */
  readonly #writers = new Map<string, Batch>();
  /** The batch of each client that has one without its replies. */
  readonly #current = new Map<Client, Batch>();
  readonly #firstAwaited = new WeakMap<Operation, Batch>();
  #runningCount = 0;
  #isScheduled = false;

  constructor(coordinator: Coordinator) {
    this.#coordinator = coordinator;
  }

  get isIdle(): boolean {
    return this.#queue.length + this.#runningCount === 0;
  }

  add(operation: Operation): void {
    this.#queue.push(operation);
    this.#schedule();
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
    this.#coordinator.context.loop.requests.add(this.#isScheduled ? null : this);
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
    const counts = new Map<Client, number>();
    for (const { client } of queue) counts.set(client, (counts.get(client) ?? 0) + 1);
    const formed: Batch[] = [];
    /** Unrelated operations on the same shards share a batch too, which saves messages. */
    const byShards = new Map<string, Batch>();
    const waiting = new Set<Client>();
    /** The free keys of operations that later ones would otherwise keep passing. */
    const wanted = new Set<string>();
    for (const operation of queue) {
      const { client } = operation;
      const own = this.#describe(operation);
      const related = waiting.has(client) ? 'wait' : this.#findRelated(operation, wanted);
      const mayShare = queue.length > 1 && counts.get(client) === 1 && related === null;
      const name = mayShare ? this.#nameShards(operation, own) : null;
      let batch = related ?? (name === null ? undefined : byShards.get(name));
      if (related === null && (batch === undefined || (batch !== 'wait' && !canJoin(batch, own)))) {
        formed.push((batch = { ...own, commandCount: 0, bytes: 0 }));
        if (name !== null) byShards.set(name, batch);
      } else if (batch === undefined || batch === 'wait' || !canJoin(batch, own)) {
        if (!waiting.has(client) && this.#isPassed(operation, related))
          for (const key of operation.commands.flatMap(({ keys }) => keys)) wanted.add(key);
        waiting.add(client);
        this.#queue.push(operation);
        continue;
      }
      this.#join(batch, operation, own);
    }
    return formed;
  }

  /** Checks whether an operation has waited for more than one batch. One that is stuck must not hold up further keys. */
  #isPassed(operation: Operation, related: Batch | 'wait' | null): boolean {
    if (related === null || related === 'wait') return true;
    return getOrCreate(this.#firstAwaited, operation, () => related) !== related;
  }

  #describe(operation: Operation): Batch {
    const { commands, database, protocol, hasScripts, user, watched, inputs } = operation;
    const shards = getShards(this.#coordinator.context.table);
    const whole = commands.find((command) => needsHome(command, shards));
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
    };
  }

  #nameShards({ commands, isRead }: Operation, { kind, home }: Batch): string {
    const shards = getShards(this.#coordinator.context.table);
    const used: number[] = [];
    for (const { slots } of commands) {
      for (const slot of slots) {
        const shard = requireDefined(shards[slot]);
        if (!used.includes(shard)) used.push(shard);
      }
    }
    return `${kind} ${isRead} ${home} ${used.toSorted((a, b) => a - b).join()}`;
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
    batch.operations.push(operation);
    batch.commandCount += own.commandCount;
    batch.bytes += own.bytes;
    batch.home = Math.max(batch.home, own.home);
    this.#current.set(client, batch);
    if (!isRead)
      for (const { keys } of commands) for (const key of keys) this.#writers.set(key, batch);
  }

  async #run(batch: Batch): Promise<void> {
    batch.isStarted = true;
    this.#runningCount++;
    const last = new Map(batch.operations.map((operation) => [operation.client, operation]));
    const operations = batch.operations.map((operation) =>
      last.get(operation.client) === operation
        ? ({
            ...operation,
            finish: (result) => {
              this.#onReplied(operation.client, batch);
              operation.finish(result);
            },
          } satisfies Operation)
        : operation,
    );
    try {
      await runBatch(this.#coordinator, operations);
    } catch (error) {
      for (const client of last.keys()) failClient(client, error);
    }
    this.#runningCount--;
    for (const { client, commands, isRead } of batch.operations) {
      this.#onReplied(client, batch);
      if (!isRead)
        for (const { keys } of commands) for (const key of keys) this.#writers.delete(key);
    }
    this.#schedule();
  }
}

function canJoin(batch: Batch, own: Batch): boolean {
  if (batch.isStarted || own.kind === null || batch.kind !== own.kind) return false;
  if (batch.home >= 0 && own.home >= 0 && batch.home !== own.home) return false;
  return (
    batch.commandCount + own.commandCount <= COMMANDS_MAX && batch.bytes + own.bytes <= BYTES_MAX
  );
}
