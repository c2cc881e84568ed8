import type { LogEntry } from './search-log.ts';

/** The writes of one second. */
export interface WritesPerSecond {
  /** The position of the first of them. */
  readonly position: string;
  readonly writes: number;
  readonly keys: number;
}

/** Groups the results of `searchLog` by second, and collects what a restore needs to undo them. */
export class WriteSummary {
  /** By the end of each second in Unix milliseconds, in the order of the entries. */
  readonly seconds: Map<number, WritesPerSecond> = new Map();
  /** `replace` if undoing any of the writes has to overwrite a key. */
  onConflict: LogEntry['onConflict'] = 'skip';
  /** Whether any of the writes belongs to a tenant. */
  hasTenant = false;

  /** Counts a write. */
  add(entry: LogEntry): void {
    const time = 1000 * Math.ceil(entry.to / 1000);
    const { position = entry.position, writes = 0, keys = 0 } = this.seconds.get(time) ?? {};
    this.seconds.set(time, { position, writes: writes + 1, keys: keys + entry.keys.length });
    if (entry.onConflict === 'replace') this.onConflict = 'replace';
    this.hasTenant ||= entry.tenant !== null;
  }
}
