import { Buffer } from 'node:buffer';
import { SlowCallers } from './slow-callers.ts';
import { truncateToRetain } from '../protocol/retained-memory.ts';

/** A slow log entry. It is cloned between threads, so it must be plain data without views of larger buffers. */
export interface SlowCommand {
  readonly id: number;
  /** When the command was dispatched, in Unix milliseconds. */
  readonly atMs: number;
  /** The time from dispatch to the end of the reply. */
  readonly durationUs: number;
  /** The time from dispatch to the first byte of the reply, or -1 if there was no reply. */
  readonly firstReplyUs: number;
  /** The command name and arguments, truncated as in Redis. */
  readonly args: readonly Uint8Array[];
  /** The client's ID. `peer` is its address, and `name` is from CLIENT SETNAME. */
  readonly session: number;
  readonly peer: string;
  readonly name: string;
  /** The client's ACL user. Absent if the client is another proxy or has not logged in. */
  readonly user?: string | undefined;
}

/** Settings of the slow log. `slowerThanUs` is in microseconds. */
export interface SlowLogSettings {
  /**
   * Commands that take at least this long are logged. A negative value disables the log. 0 times and logs every
   * command.
   */
  readonly slowerThanUs: number;
  /** One in this many commands is timed. 0 is treated as 1. */
  readonly sampleRate: number;
  /** Maximum number of entries that are kept. */
  readonly entriesMax: number;
}

/** A client that waits this long may have caused an entry in a server's slow log, whose default threshold is 10 ms. */
const CALLER_WAIT_MS = 5;
const CLIENT_NAME_BYTES_MAX = 1024;

/** The slow log of one event loop. When it is full, the oldest entries are dropped. */
export class SlowLog {
  /** The 1-based sequence number of the next command to time, or `Infinity` if the log is disabled. */
  nextAt: number;
  /** The input for which clients have waited long, with which entries in the servers' slow logs are traced to them. */
  callers: SlowCallers = new SlowCallers();
  #settings: SlowLogSettings;
  #entries: SlowCommand[] = [];
  /** The next entry id and its increment. Ids are interleaved, so that they are unique across event loops. */
  readonly #ids: { next: number; readonly step: number };

  constructor(settings: SlowLogSettings, ids = { next: 0, step: 1 }) {
    this.#settings = settings;
    this.#ids = { ...ids };
    this.nextAt = settings.slowerThanUs < 0 ? Number.POSITIVE_INFINITY : 1;
  }

  get settings(): SlowLogSettings {
    return this.#settings;
  }

  /** The shortest wait that `callers` needs to know about. */
  get callerWaitMs(): number {
    return Math.min(CALLER_WAIT_MS, this.#settings.slowerThanUs / 1000);
  }

  /** Applies new settings from the next command on. `processed` is the sequence number of the last command. */
  change(settings: SlowLogSettings, processed: number): void {
    this.#settings = settings;
    this.nextAt = settings.slowerThanUs < 0 ? Number.POSITIVE_INFINITY : processed + 1;
    this.#trim();
  }

  /** Schedules the next sample. Must be called when the command with this sequence number is timed. */
  sampled(number: number): void {
    const { slowerThanUs, sampleRate } = this.#settings;
    this.nextAt = number + (slowerThanUs === 0 ? 1 : Math.max(1, sampleRate));
  }

  isSlow(durationUs: number): boolean {
    const { slowerThanUs } = this.#settings;
    return slowerThanUs >= 0 && durationUs >= slowerThanUs;
  }

  /** Logs a command if its duration reaches the threshold. */
  record(command: Omit<SlowCommand, 'id'>): void {
    if (!this.isSlow(command.durationUs)) return;
    const name = truncateToRetain(command.name, CLIENT_NAME_BYTES_MAX);
    this.#entries.push({ ...command, name, id: this.#ids.next });
    this.#ids.next += this.#ids.step;
    this.#trim();
  }

  newest(count: number): readonly SlowCommand[] {
    return selectNewest(this.#entries, count);
  }

  clear(): void {
    this.#entries = [];
    this.callers = new SlowCallers();
  }

  #trim(): void {
    const over = this.#entries.length - this.#settings.entriesMax;
    if (over > 0) this.#entries.splice(0, over);
  }
}

/** Returns the `count` newest entries, newest first. The entries may come from several event loops. */
export function selectNewest(
  commands: readonly SlowCommand[],
  count: number,
): readonly SlowCommand[] {
  return commands.toSorted((a, b) => b.atMs - a.atMs || b.id - a.id).slice(0, count);
}

const LEGACY_ARGS_MAX = 5;
const LEGACY_ARG_BYTES_MAX = 100;

/**
 * Formats an entry as the ten lines of undermoon 0.6. Stages that this proxy does not have are reported as 0.
 * @param created An RFC 3339 timestamp.
 */
export function formatLegacySlowEntry(command: SlowCommand, created: string): readonly string[] {
  const { session, firstReplyUs, durationUs, args } = command;
  // The format has nanoseconds.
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
    `command: ${args.slice(0, LEGACY_ARGS_MAX).map(formatLegacyArgument).join(' ')}`,
  ];
}

function formatLegacyArgument(arg: Uint8Array): string {
  const text = Buffer.from(arg.subarray(0, LEGACY_ARG_BYTES_MAX)).toString('latin1');
  return arg.length > LEGACY_ARG_BYTES_MAX ? `${text}(${arg.length}bytes)` : text;
}
