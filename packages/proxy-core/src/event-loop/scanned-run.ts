/** Later commands of a run are scanned again. */
const COMMANDS_MAX = 4096;

/**
 * A run is a series of consecutive commands for one shard, which is forwarded as one slice of the input. This is what
 * the fast path has found out about its open run, so that the backend connection need not scan them again for their
 * keys. All arrays are indexed by the position in the run.
 */
export class ScannedRun {
  /** The input that has the run from `start` on. It is `null` except while the run is being forwarded. */
  bytes: Buffer | null = null;
  start = 0;
  readonly ids: Int32Array = new Int32Array(COMMANDS_MAX);
  /** The offset of each command's only key, or -1 if it may access another number of keys. */
  readonly keyStarts: Int32Array = new Int32Array(COMMANDS_MAX);
  readonly keyEnds: Int32Array = new Int32Array(COMMANDS_MAX);
  /** The offset after each command. */
  readonly ends: Int32Array = new Int32Array(COMMANDS_MAX);

  set(index: number, id: number, keyStart: number, keyEnd: number, end: number): void {
    if (index >= COMMANDS_MAX) return;
    this.ids[index] = id;
    this.keyStarts[index] = keyStart;
    this.keyEnds[index] = keyEnd;
    this.ends[index] = end;
  }

  /** Returns how many of the commands from `start` on are described, at most. */
  countDescribed(bytes: Buffer, start: number): number {
    return bytes === this.bytes && start === this.start ? COMMANDS_MAX : 0;
  }
}
