import { Buffer } from 'node:buffer';
import { accept, refuse, type Clock, type Outcome } from '@undermoon/runtime';
import { ListedKeys } from './listed-keys.ts';
import type { KeyFrames } from './key-frames.ts';
import { DEFAULT_COPY_LIMITS } from './copy-types.ts';
import { ServerLink, type CopyServer } from './server-link.ts';

export type SweepFault = 'LOST' | 'REFUSED' | 'STOPPED';

export interface SweepOptions {
  readonly server: CopyServer;
  readonly isSwept: (slot: number) => boolean;
  /** The name of the connection in CLIENT LIST. */
  readonly name: string;
  readonly clock: Clock;
  /** For which share of the time the server may be busy with this, up to 1. Default 1. */
  readonly busyShare?: number;
}

export interface SlotSweep {
  /** Resolves with the number of deleted keys, when none of those that existed at the beginning is left. */
  readonly done: Promise<Outcome<number, SweepFault>>;
  readonly progress: { readonly keysListed: number; readonly keysDeleted: number };
  /** `done` resolves when the server has executed the commands that were sent. */
  stop(): void;
}

const KEYS_MAX = 200;
/** A page takes the server a few milliseconds. What it takes beyond that was spent waiting for others, and needs no pause. */
const PAGE_MS_MAX = 5;

/** Deletes all keys of some slots. Nobody may write to these slots meanwhile. */
export function sweepSlots(options: SweepOptions): SlotSweep {
  return new Sweep(options);
}

class Sweep implements SlotSweep {
  readonly done: Promise<Outcome<number, SweepFault>>;
  readonly #options: SweepOptions;
  readonly #link: ServerLink;
  readonly #keys: ListedKeys;
  #keysDeleted = 0;
  #isStopped = false;
  #settleLost: (end: Outcome<number, SweepFault>) => void = () => undefined;

  constructor(options: SweepOptions) {
    this.#options = options;
    this.#keys = new ListedKeys(options.isSwept, 0);
    const { server, name, clock } = options;
    const lost = new Promise<Outcome<number, SweepFault>>((resolve) => {
      this.#settleLost = resolve;
    });
    const onDown = (reason: string, isRejected: boolean): void =>
      this.#settleLost(refuse(isRejected ? 'REFUSED' : 'LOST', reason));
    this.#link = new ServerLink({
      ...DEFAULT_COPY_LIMITS,
      server,
      name,
      requiresName: true,
      clock,
      onDown,
    });
    this.done = Promise.race([this.#run(), lost]).finally(() => this.#link.destroy());
  }

  get progress(): SlotSweep['progress'] {
    return { keysListed: this.#keys.listedCount, keysDeleted: this.#keysDeleted };
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(): Promise<Outcome<number, SweepFault>> {
    const { clock, busyShare = 1 } = this.#options;
    const opened = await this.#link.open();
    if (!opened.ok) {
      return refuse(opened.code === 'REFUSED' ? 'REFUSED' : 'LOST', opened.message);
    }
    while (!this.#keys.parts.isEnded && !this.#isStopped) {
      const startedAt = clock.monotonicMs();
      await this.#sweepPage();
      const pause = Math.min(PAGE_MS_MAX, clock.monotonicMs() - startedAt) * (1 / busyShare - 1);
      if (pause >= 1) await new Promise<void>((resolve) => clock.after(pause, resolve));
    }
    if (this.#keys.parts.isEnded) return accept(this.#keysDeleted);
    return refuse('STOPPED', 'the sweep was stopped');
  }

  async #sweepPage(): Promise<void> {
    const part = this.#keys.parts.next();
    if (part === null) return;
    const page = await this.#link.ask(['SCAN', part.cursor, 'COUNT', `${part.pageKeys}`]);
    this.#keys.onPage(part, Buffer.from(`${page}\r\n`, 'latin1'), 0, KEYS_MAX);
    const batches: KeyFrames[] = [];
    for (let batch = this.#keys.next(); batch !== null; batch = this.#keys.next())
      batches.push(batch);
    await Promise.all(batches.map((batch) => this.#delete(batch)));
  }

  async #delete({ count, bytes, end }: KeyFrames): Promise<void> {
    const head = Buffer.from(`*${count + 1}\r\n$6\r\nUNLINK\r\n`);
    const reply = await this.#link.request(Buffer.concat([head, bytes.subarray(0, end)]));
    this.#keysDeleted += Number(reply.slice(1));
  }
}
