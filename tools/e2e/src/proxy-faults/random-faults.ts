import { ReplyStream } from '@undermoon/resp';
import type { ChunkFault, Interceptor, SeededRandom } from '@undermoon/testkit';

/** Probability that a chunk is damaged. */
const PROBABILITY = { up: 0.003, down: 0.006 };
const FAULTS = {
  up: ['cut', 'reset', 'stall', 'close-sender'],
  down: ['cut', 'cut-reset', 'garbage', 'stall', 'half-close', 'delay', 'delay'],
} as const;
const DELAY_MS_MAX = 40;
/** Longer than the proxy's backend timeout, which does not apply to blocking commands. */
const STALL_MS = 3000;
/** None of these is the start of a valid reply. */
const GARBAGE = ['!!garbage\r\n', '$-9\r\n', '*-7\r\n', 'x', '\r\n', ':1x\r\n'];
const NOTHING = Buffer.alloc(0);

type FaultName = (typeof FAULTS)['up' | 'down'][number];

/** Randomly damages the connections of a `FaultRelay` in front of a Redis server. */
export class RandomFaults {
  /** Number of injected faults, by name. */
  readonly counts: Record<string, number> = {};
  isEnabled = true;
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  /** Creates the interceptor for one connection. */
  createInterceptor(): Interceptor {
    const replies = new ReplyStream();
    let isBroken = false;
    return (bytes, direction) => {
      if (isBroken) return { bytes: NOTHING };
      const isWithinReply = replies.isActive;
      if (direction === 'down') {
        for (let pos = 0; pos < bytes.length;) pos = replies.feed(bytes, pos, bytes.length);
      }
      if (!this.isEnabled || !this.#random.chance(PROBABILITY[direction])) return { bytes };
      const name = this.#random.pick<FaultName>(FAULTS[direction]);
      // Garbage within a reply would be taken for its payload.
      if (name === 'garbage' && isWithinReply) return { bytes };
      this.count(`${direction === 'up' ? 'request' : 'reply'} ${name}`);
      isBroken = direction === 'up' ? name === 'stall' : name !== 'delay';
      return this.#createFault(name, bytes);
    };
  }

  #createFault(name: FaultName, bytes: Buffer): ChunkFault {
    const random = this.#random;
    const part = bytes.subarray(0, random.int(bytes.length));
    const faults: Record<FaultName, ChunkFault> = {
      cut: { bytes: part, close: 'receiver' },
      'cut-reset': { bytes: part, close: 'reset' },
      reset: { bytes: NOTHING, close: 'reset' },
      stall: { bytes: NOTHING, delayMs: STALL_MS, close: 'reset' },
      'half-close': { bytes, close: 'receiver' },
      'close-sender': { bytes, close: 'sender' },
      garbage: { bytes: Buffer.from(random.pick(GARBAGE)) },
      delay: { bytes, delayMs: random.int(DELAY_MS_MAX) },
    };
    return faults[name];
  }
}
