import { Buffer } from 'node:buffer';
import type { CommandFrame } from '@undermoon/commands';

/** A slow command. It is plain data in memory of its own, because it may go to other threads. */
export interface SlowCommand {
  readonly id: number;
  /** When the command was dispatched, in Unix milliseconds. */
  readonly atMs: number;
  /** The time from then to the end of its reply. */
  readonly durationUs: number;
  /** The time from then to the first bytes of its reply; -1: no reply came. */
  readonly firstReplyUs: number;
  /** The words of the command, shortened as Redis does it. */
  readonly args: readonly Uint8Array[];
  readonly session: number;
  readonly peer: string;
  readonly name: string;
}

export interface SlowLogSettings {
  /** Commands that take so long are kept. A negative number: none are. 0: all are, so each is timed. */
  readonly slowerThanUs: number;
  /** One of so many commands is timed; 0 is the same as 1. */
  readonly sampleRate: number;
  readonly entriesMax: number;
}

/** Redis keeps as many. */
const ARGUMENTS_MAX = 32;
const ARGUMENT_BYTES_MAX = 128;

/** The slow commands of one event loop. When there are too many, the oldest are dropped. */
export class SlowLog {
  /** The number of the next command that is timed, if the loop's commands are counted from 1; Infinity: none is. */
  nextAt: number;
  #settings: SlowLogSettings;
  #entries: SlowCommand[] = [];
  /** The id of the next entry, and the step to the one after it. Each event loop has ids of its own. */
  readonly #numbers: { next: number; readonly step: number };

  constructor(settings: SlowLogSettings, numbers = { next: 0, step: 1 }) {
    this.#settings = settings;
    this.#numbers = { ...numbers };
    this.nextAt = settings.slowerThanUs < 0 ? Number.POSITIVE_INFINITY : 1;
  }

  get settings(): SlowLogSettings {
    return this.#settings;
  }

  /** Changes the settings from the next command on. `processed`: the number of the last command. */
  change(settings: SlowLogSettings, processed: number): void {
    this.#settings = settings;
    this.nextAt = settings.slowerThanUs < 0 ? Number.POSITIVE_INFINITY : processed + 1;
    this.#drop();
  }

  /** Has to be called when command `number` is timed, and chooses the next one. */
  sampled(number: number): void {
    const { slowerThanUs, sampleRate } = this.#settings;
    this.nextAt = number + (slowerThanUs === 0 ? 1 : Math.max(1, sampleRate));
  }

  /** Keeps a command if it was slow enough. */
  note(command: Omit<SlowCommand, 'id'>): void {
    const { slowerThanUs } = this.#settings;
    if (slowerThanUs < 0 || command.durationUs < slowerThanUs) return;
    this.#entries.push({ ...command, id: this.#numbers.next });
    this.#numbers.next += this.#numbers.step;
    this.#drop();
  }

  newest(count: number): readonly SlowCommand[] {
    return newestOf(this.#entries, count);
  }

  clear(): void {
    this.#entries = [];
  }

  #drop(): void {
    const over = this.#entries.length - this.#settings.entriesMax;
    if (over > 0) this.#entries.splice(0, over);
  }
}

/** The newest `count` commands of several event loops, the newest first. */
export function newestOf(commands: readonly SlowCommand[], count: number): readonly SlowCommand[] {
  return commands.toSorted((a, b) => b.atMs - a.atMs || b.id - a.id).slice(0, count);
}

/** The words of a command, shortened for the slow log. */
export function shortened(bytes: Uint8Array, frame: CommandFrame): readonly Uint8Array[] {
  const { argc } = frame;
  const count = argc > ARGUMENTS_MAX ? ARGUMENTS_MAX - 1 : argc;
  const args = Array.from({ length: count }, (_, i) =>
    cut(bytes, frame.argStart[i] ?? 0, frame.argEnd[i] ?? 0),
  );
  if (argc > count) args.push(textBytes(`... (${argc - count} more arguments)`));
  return args;
}

function cut(bytes: Uint8Array, start: number, end: number): Uint8Array {
  const over = end - start - ARGUMENT_BYTES_MAX;
  if (over <= 0) return bytesOf(bytes.subarray(start, end));
  const kept = Buffer.from(bytes.subarray(start, start + ARGUMENT_BYTES_MAX));
  return bytesOf(Buffer.concat([kept, Buffer.from(`... (${over} more bytes)`)]));
}

function textBytes(text: string): Uint8Array {
  return bytesOf(Buffer.from(text));
}

/** A copy in memory of its own, because a small Buffer is a part of a larger one. */
function bytesOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

const SHOWN_WORDS = 5;
const SHOWN_BYTES = 100;

/**
 * An entry in the ten lines of undermoon 0.6. `created`: in the form of RFC 3339. Stages that do not exist here are
 * 0.
 */
export function slowLines(command: SlowCommand, created: string): readonly string[] {
  const { session, firstReplyUs, durationUs, args } = command;
  const received = Math.max(0, firstReplyUs) * 1000;
  return [
    `session_id: ${session}`,
    `created: ${created}`,
    'sent_to_migration_backend: 0',
    'sent_to_cluster: 0',
    'sent_to_queue: 0',
    'queue_received: 0',
    'sent_to_backend: 0',
    `received_from_backend: ${received}`,
    `wait_done: ${durationUs * 1000}`,
    `command: ${args.slice(0, SHOWN_WORDS).map(shownWord).join(' ')}`,
  ];
}

function shownWord(word: Uint8Array): string {
  const text = Buffer.from(word.subarray(0, SHOWN_BYTES)).toString('latin1');
  return word.length > SHOWN_BYTES ? `${text}(${word.length}bytes)` : text;
}
