import { setTimeout as wait } from 'node:timers/promises';
import type { RespValue } from '@undermoon/resp';
import { CheckedWriter, ClusterClient, CommandError } from '@undermoon/testkit';
import { MAY_HAVE_EXECUTED, NOT_EXECUTED } from '../proxy-faults/expectation.ts';
import { newName } from './migration-testbed.ts';

const RETRY = { errors: NOT_EXECUTED, forMs: 30_000 };
const RETRY_DELAY_MS = 20;

/** A client that retries while no proxy serves the slot. */
export class RetryingClient extends ClusterClient {
  /** The highest latency of a command that had a reply. */
  slowestMs = 0;

  constructor(seeds: readonly string[]) {
    super({ seeds, retry: RETRY });
  }

  /** Returns the reply, which may be an error, or `null` if the outcome is unknown. */
  async trySend(...args: readonly (string | Uint8Array)[]): Promise<RespValue | null> {
    const sentAt = performance.now();
    const reply = await this.command(...args).catch((error: unknown) => {
      if (isConnectionLoss(error)) return null;
      throw error;
    });
    if (reply === null || (reply.type === 'error' && MAY_HAVE_EXECUTED.test(reply.value)))
      return null;
    this.slowestMs = Math.max(this.slowestMs, performance.now() - sentAt);
    return reply;
  }

  /** Retries until there is a reply. Only for idempotent commands. */
  async sendWithRetry(...args: readonly (string | Uint8Array)[]): Promise<RespValue> {
    for (;;) {
      const reply = await this.trySend(...args);
      if (reply !== null) return reply;
      await wait(RETRY_DELAY_MS);
    }
  }
}

/** Writes to all slots while `events` runs, then verifies the data. Only connection losses are tolerated. */
export async function underLoad(
  { addresses }: { readonly addresses: readonly string[] },
  events: (writer: CheckedWriter) => Promise<void>,
): Promise<CheckedWriter> {
  await using writer = new CheckedWriter({
    clients: { seeds: addresses, retry: RETRY },
    prefix: newName(),
    workers: 8,
    commands: (['DEL', 'SET', 'SET'] as const).flatMap((write) => ['RPUSH', 'INCR', write, 'GET']),
  });
  await events(writer);
  await writer.verify(RETRY.forMs);
  const unexpected = writer.getErrors().find((error) => !isConnectionLoss(error));
  if (unexpected !== undefined) throw unexpected;
  return writer;
}

function isConnectionLoss(error: unknown): boolean {
  if (!(error instanceof CommandError)) return false;
  return error.code === 'CONNECTION_FAILED' || MAY_HAVE_EXECUTED.test(error.message);
}
