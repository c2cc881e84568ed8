import { setTimeout as wait } from 'node:timers/promises';
import { RawClient, until } from '@undermoon/testkit';

const PAUSE_MS = 5;
/** Timeout for publishing and for receiving a message. */
const TIMEOUT_MS = 30_000;

/** Resolves the address to publish to. Called again after each failure. */
export type PublishedAt = () => Promise<string>;

/** Publishes 1, 2, 3, … in sequence. A number is never published twice. */
export class NumberedPublisher {
  /** The numbers that a server acknowledged, in order. */
  readonly acknowledged: number[] = [];
  readonly #args: readonly string[];
  readonly #publishedAt: PublishedAt;
  readonly #work: Promise<void>;
  #client: RawClient | null = null;
  #number = 0;
  #isStopped = false;

  /** `args` is the command without the message, such as `['PUBLISH', 'news']`. */
  constructor(args: readonly string[], publishedAt: PublishedAt) {
    this.#args = args;
    this.#publishedAt = publishedAt;
    this.#work = this.#run();
  }

  /** Waits until `count` more messages are acknowledged, and returns the last number. */
  async more(count: number): Promise<number> {
    const target = this.acknowledged.length + count;
    return until(
      `${this.#args.join(' ')} is acknowledged ${count} times`,
      () => this.acknowledged.length >= target && (this.acknowledged.at(-1) ?? null),
      { timeoutMs: TIMEOUT_MS },
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#work;
    await this.#client?.close();
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      this.#number += 1;
      if (await this.#publish(String(this.#number))) this.acknowledged.push(this.#number);
      await wait(PAUSE_MS);
    }
  }

  async #publish(message: string): Promise<boolean> {
    try {
      this.#client ??= await RawClient.connect(await this.#publishedAt());
      const reply = await this.#client.command(...this.#args, message);
      if (reply.type === 'integer') return true;
    } catch {
      // The message may or may not have been published.
    }
    await this.#client?.close();
    this.#client = null;
    return false;
  }
}

/** The numbers that one subscriber received, in order of arrival. */
export class NumberedInbox {
  readonly name: string;
  readonly numbers: number[] = [];

  constructor(name: string) {
    this.name = name;
  }

  readonly note = (message: unknown): void => {
    this.numbers.push(Number(message));
  };

  /** Waits until this number or a later one is received. */
  async waitFor(number: number): Promise<void> {
    await until(
      `${this.name} receives message ${number} (the last was ${this.numbers.at(-1)})`,
      () => (this.numbers.at(-1) ?? 0) >= number,
      { timeoutMs: TIMEOUT_MS },
    );
  }

  /**
   * Counts duplicated or reordered numbers, and lists the ranges of acknowledged numbers that are missing between
   * the first and the last one received.
   */
  faults(acknowledged: readonly number[]): { readonly disorders: number; readonly gaps: string[] } {
    const { numbers } = this;
    const disorders = numbers.filter((number, i) => number <= (numbers[i - 1] ?? 0)).length;
    const got = new Set(numbers);
    const [first = 0] = numbers;
    const last = numbers.at(-1) ?? 0;
    const gaps: string[] = [];
    let from = 0;
    let to = 0;
    for (const number of acknowledged.filter((one) => one > first && one <= last)) {
      const isMissing = !got.has(number);
      if (isMissing) {
        from ||= number;
        to = number;
      } else if (from > 0) {
        gaps.push(`${from}-${to}`);
        from = 0;
      }
    }
    return { disorders, gaps };
  }
}
