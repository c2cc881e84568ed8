import { createIndexName, createName, type ArchivedConfig, type Mark } from '../archive/layout.ts';
import { mergePeriods, Rounds, type Period } from '../archive/periods.ts';
import type { Parent } from './timeline-writer.ts';
import type { Uploader } from './uploader.ts';

/** A round waits this long for the last of its bytes, so that most indexes are full. */
const ROUND_WAIT_MS = 1000;
/** A mark whose bytes have not arrived by then was lost in a failover. */
const PENDING_MAX_MS = 60_000;
/** Limits the memory during an outage of the store. */
const PENDING_MAX = 100_000;
/** An unchanged configuration is stored again, so that old copies, and the keys that encrypt them, can expire. */
export const CONFIG_AGE_MAX_MS = 3_600_000;

/** A mark whose bytes may not have arrived yet. */
export interface PendingMark extends Omit<Mark, 'timeline' | 'config' | 'hasRejections'> {
  readonly replicationId: string;
  /** The number of commands that the shard's replicas had rejected. Default: 0. */
  readonly rejectedCount?: number;
}

interface Config {
  readonly name: string;
  readonly time: number;
  readonly contents: ArchivedConfig;
  isStored: boolean;
}

/** Stores each mark once everything that it needs is stored. */
export class IndexWriter {
  /** What the marks of this process can restore, oldest first. */
  periods: Period[] = [];
  readonly #uploader: Uploader;
  readonly #rounds = new Rounds();
  #pending: (PendingMark & { readonly config: Config })[] = [];
  #config: Config | null = null;
  #previous: string | null = null;

  constructor(uploader: Uploader) {
    this.#uploader = uploader;
  }

  /** @param contents The same object for as long as the configuration is unchanged. */
  add(marks: readonly PendingMark[], contents: ArchivedConfig): void {
    const time = Date.now();
    if (this.#config?.contents !== contents || time - this.#config.time > CONFIG_AGE_MAX_MS) {
      this.#config = { name: `config/${createName(time)}`, time, contents, isStored: false };
    }
    for (const mark of marks) this.#pending.push({ ...mark, config: this.#config });
    this.#pending.splice(0, this.#pending.length - PENDING_MAX);
  }

  /** Waits for the timelines' uploads, then stores the marks that they cover. Calls must not overlap. */
  async store(timelines: readonly Parent[], isSnapshotRunning: boolean): Promise<void> {
    const now = Date.now();
    const matched = this.#pending.map((mark) => ({
      mark,
      timeline: timelines.findLast((timeline) => isCovered(mark, timeline)),
    }));
    const waiting = matched.find((m) => !m.timeline && now - m.mark.time < ROUND_WAIT_MS);
    const marks: Mark[] = [];
    const configs = new Set<Config>();
    this.#pending = [];
    for (const { mark, timeline } of matched) {
      const { startTime, time, offset, slots, config, rejectedCount = 0 } = mark;
      if (timeline !== undefined && time !== waiting?.mark.time) {
        marks.push({
          startTime,
          time,
          timeline: timeline.name,
          offset,
          slots,
          config: config.name,
          ...(rejectedCount > (timeline.rejectedCount ?? 0) && { hasRejections: true }),
        });
        if (!config.isStored) configs.add(config);
      } else if (isSnapshotRunning || now - time < PENDING_MAX_MS) this.#pending.push(mark);
    }
    await Promise.all(timelines.flatMap(({ uploads }) => uploads ?? []));
    for (const config of configs) {
      await this.#uploader.write(config.name, config.contents);
      config.isStored = true;
    }
    // The clock may have been set back.
    await this.#storeIndex(marks.toSorted((a, b) => a.time - b.time));
  }

  async #storeIndex(marks: readonly Mark[]): Promise<void> {
    const [first, last] = [marks[0]?.time, marks.at(-1)?.time];
    if (first === undefined || last === undefined) return;
    const [period] = new Rounds().add(marks).listPeriods();
    const isFull = period?.from === first && period.to === last;
    const name = createIndexName({ first, last, isFull });
    await this.#uploader.write(name, { previous: this.#previous, marks });
    this.#previous = name;
    this.periods = mergePeriods([...this.periods, ...this.#rounds.add(marks).listPeriods()]);
    this.#rounds.forgetBefore(this.#pending[0]?.time ?? Infinity);
  }
}

function isCovered({ replicationId, offset }: PendingMark, timeline: Parent): boolean {
  return (
    replicationId === timeline.replicationId && timeline.start <= offset && offset <= timeline.end
  );
}
