// MGET and EXISTS across shards, for a client that waits for each reply. Such a read has no other command to keep its
// order with, so it becomes an operation only if it fails without locks.
import { Buffer } from 'node:buffer';
import { startCommandTimer, type TimedCall } from '../../forwarding/timed-call.ts';
import type { ScannedCall } from '../../forwarding/wrap-call.ts';
import type { Block } from '../../protocol/block-pool.ts';
import type { SnapshotFailure } from '../../request/atomic.ts';
import type { ReservedReply } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { failClient } from '../../request/fail-client.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { addToCounter, ATOMIC_COMMANDS } from '../../stats/loop-counters.ts';
import { isAgedRead } from './aged-read.ts';
import { describeCommand } from './operation.ts';
import type { SnapshotReader, SnapshotReads, SnapshotResult } from './snapshot-read.ts';
import { runAtomically } from './submit.ts';

/** See `AtomicCommands.readAlone`. */
export function startLoneRead(reads: SnapshotReads, client: Client, call: ScannedCall): boolean {
  const { context, session } = client;
  if (!isAgedRead(call.id) || !client.isAlone || client.tracking !== null) return false;
  if (session.database !== 0 || !hasReadQueue(context)) return false;
  reads.addScanned(session, call, context.keys, new LoneRead(client, call));
  return true;
}

class LoneRead implements SnapshotReader {
  readonly #client: Client;
  readonly #timed: TimedCall | null;
  readonly #command: Block;
  readonly #reserved: ReservedReply;
  readonly #startMs: number;

  constructor(client: Client, { span, id }: ScannedCall) {
    const { loop } = client.context;
    this.#client = client;
    this.#timed = startCommandTimer(client, span, id);
    this.#startMs = loop.runningMs;
    this.#command = loop.arena.blocks.copy(span.bytes, span.start, span.end);
    this.#reserved = client.reserveReply();
    // A later write must not run before a second attempt.
    client.holdInput();
  }

  onSnapshot(result: SnapshotResult): void {
    const { loop, counters } = this.#client.context;
    if (typeof result === 'string') void this.#repeat(result === 'unmeasured' ? null : result);
    loop.arena.blocks.release(this.#command);
    if (typeof result === 'string') return;
    addToCounter(counters, ATOMIC_COMMANDS, 1);
    this.#reply(result);
  }

  // Cold path: only after a write to one of the keys, or while a shard is unavailable.
  async #repeat(snapshotFailure: SnapshotFailure | null): Promise<void> {
    const client = this.#client;
    const { bytes, start, end } = this.#command;
    const earlier = { snapshotFailure, startMs: this.#startMs };
    try {
      const command = describeCommand(client, Buffer.from(bytes.subarray(start, end)));
      this.#reply(await runAtomically(client, [command], earlier));
    } catch (error) {
      failClient(client, error);
    }
  }

  #reply(replies: readonly (Buffer | Block)[]): void {
    this.#timed?.end();
    this.#reserved.fill(replies[0]!);
  }
}
