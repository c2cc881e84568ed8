import type { ServerCondition } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import { requestEvenIfStale } from './stale-reads.ts';

/** Redis rejects PING with these errors exactly when it rejects the commands of clients with them. */
const CONDITIONS = new Map<string, ServerCondition>([
  ['BUSY', 'busy'],
  ['LOADING', 'loading'],
  ['MISCONF', 'write-error'],
  ['NOAUTH', 'denied'],
]);

/** Tracks why a running server rejects commands, and since when. */
export class ConditionWatch {
  /** The server rejected the password at the last attempt to connect. */
  isLoginRejected = false;
  readonly #client: RedisControlClient;
  readonly #clock: Clock;
  /** What the last PING revealed, or `undefined` if it got none of the errors in `CONDITIONS`. */
  #condition: ServerCondition | undefined;
  /** The monotonic time at which `#condition` last changed. */
  #since = 0;

  constructor(client: RedisControlClient, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
  }

  /** Why the server rejects commands, or `undefined` if it accepts them or cannot be reached. */
  get condition(): ServerCondition | undefined {
    if (this.#client.isConnected) return this.#condition;
    return this.isLoginRejected ? 'denied' : undefined;
  }

  /** How long the condition has lasted. */
  get forMs(): number {
    return Math.round(this.#clock.monotonicMs() - this.#since);
  }

  /** Updates `condition` from the reply to a PING. Never rejects. */
  async refresh(): Promise<void> {
    // MASTERDOWN would hide that a replica is loading or busy.
    const [reply] = await requestEvenIfStale(this.#client, [['PING']]);
    const error = !reply.ok && reply.code === 'ERROR_REPLY' ? reply.message : '';
    const condition = CONDITIONS.get(error.split(' ', 1)[0] ?? '');
    if (condition !== this.#condition) this.#since = this.#clock.monotonicMs();
    this.#condition = condition;
  }
}
