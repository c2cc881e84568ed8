import type { Buffer } from 'node:buffer';
import type { CancelTimer } from '@undermoon/runtime';
import { errorReply } from '../../protocol/replies.ts';
import type { Blocking, Client } from '../../request/proxy-context.ts';

const PAUSE_MIN_MS = 5;
const PAUSE_MAX_MS = 100;
const UNBLOCKED = errorReply('UNBLOCKED client unblocked via CLIENT UNBLOCK');

/**
 * What came of asking the servers once: the client's reply, or nothing. 'held': some slot is held, so what is in it is
 * known only when it is served again, even if the client's time is over by then.
 */
export type Found = Buffer | 'nothing' | 'held';

/**
 * A command that waits for something at several servers. If all of them waited at once, two could return an element.
 * So they are asked again and again, until one has something or the time is over.
 */
export class RepeatedCall implements Blocking {
  readonly #client: Client;
  /** The client's reply when the time is over. */
  readonly #nothing: () => Buffer;
  #cancelPause: CancelTimer | null = null;
  /** The reply that CLIENT UNBLOCK demands, if it came while a server was being asked. */
  #lastWord: Buffer | null = null;

  constructor(client: Client, nothing: () => Buffer) {
    this.#client = client;
    this.#nothing = nothing;
  }

  /** Whether no further server has to be asked, because the client left or was unblocked. */
  get isOver(): boolean {
    return this.#client.isClosed || this.#lastWord !== null;
  }

  /**
   * Begins when earlier commands of the client have been executed. `timeoutMs`: 0 is for ever; null: the servers are
   * asked once. `ask` asks them once.
   */
  begin(timeoutMs: number | null, ask: () => Promise<Found>): void {
    const client = this.#client;
    client.whenQuiet(() => {
      if (client.isEnding) return;
      client.blocked = this;
      client.deferReply();
      const endMs = client.context.clock.monotonicMs() + (timeoutMs ?? 0);
      void this.#run(timeoutMs === 0 ? Number.POSITIVE_INFINITY : endMs, ask);
    });
  }

  unblock(reason: 'TIMEOUT' | 'ERROR', take: (isEnded: boolean) => void): void {
    const word = reason === 'ERROR' ? UNBLOCKED : this.#nothing();
    if (this.#cancelPause === null) this.#lastWord = word;
    else this.#finish(word);
    take(true);
  }

  cancel(): void {
    this.#cancelPause?.();
    this.#cancelPause = null;
  }

  async #run(untilMs: number, ask: () => Promise<Found>): Promise<void> {
    const { clock } = this.#client.context;
    for (let pauseMs = PAUSE_MIN_MS; ;) {
      const found = await ask();
      const leftMs = untilMs - clock.monotonicMs();
      if (this.#client.isClosed) return;
      if (typeof found !== 'string') return this.#finish(found);
      if (this.#lastWord !== null) return this.#finish(this.#lastWord);
      if (found === 'held') await this.#pause(PAUSE_MIN_MS);
      else if (leftMs <= 0) return this.#finish(this.#nothing());
      else {
        await this.#pause(Math.min(pauseMs, leftMs));
        pauseMs = Math.min(PAUSE_MAX_MS, 2 * pauseMs);
      }
    }
  }

  /** It never ends if the call is cancelled meanwhile. */
  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cancelPause = this.#client.context.clock.after(ms, () => {
        this.#cancelPause = null;
        resolve();
      });
    });
  }

  #finish(reply: Buffer): void {
    this.cancel();
    this.#client.blocked = null;
    this.#client.replyDeferred(reply);
  }
}
