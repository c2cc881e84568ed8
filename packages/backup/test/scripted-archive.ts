import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';

import { encodeCommand } from '@undermoon/resp';
import type { SlotRanges } from '@undermoon/slots';

import { Archive } from '../src/archive/archive.ts';
import { loadKeys } from '../src/archive/encryption.ts';
import {
  createName,
  FORMAT,
  formatPartName,
  formatSegmentName,
  MANIFEST_NAME,
  type Timeline,
} from '../src/archive/layout.ts';
import { ALL_SLOTS } from '../src/archive/rounds.ts';
import type { ObjectStore } from '../src/index.ts';
import { createMark, writeRound } from './memory-archive.ts';

const MANIFEST = { format: FORMAT, id: 'id', cluster: 'demo' };

export interface ScriptedTimeline {
  readonly name: string;
  readonly replicationId: string;
  readonly shard: number;
  end: number;
  /** The server database that is selected at `end`. */
  database: number;
  slots: SlotRanges;
  hasVectorWrites?: true;
  /** For the next mark. */
  settledOffset?: number | undefined;
}

/** An archive in memory, for orders of events that real servers cannot be made to produce reliably. */
export class ScriptedArchive {
  readonly objects: Map<string, Buffer> = new Map([
    [MANIFEST_NAME, Buffer.from(JSON.stringify(MANIFEST))],
  ]);
  readonly options: { readonly location: ObjectStore; readonly key: string } = {
    key: '7'.repeat(64),
    location: {
      location: 'memory',
      put: async (name, bytes) => void this.objects.set(name, Buffer.from(bytes)),
      get: async (name) => this.objects.get(name) ?? null,
      list: async (folder) => this.list(folder),
      delete: async (name) => void this.objects.delete(name),
    },
  };
  readonly archive: Archive = new Archive(
    this.options.location,
    MANIFEST,
    loadKeys(this.options.key),
  );
  /** The time of the next marks. */
  time = 1000;
  /** Their prefix rules. */
  keyPrefixes: readonly string[] | undefined;
  #previous: string | null = null;
  readonly #timelines: ScriptedTimeline[] = [];

  list(folder: string): string[] {
    return [...this.objects.keys()].filter((name) => name.startsWith(folder)).toSorted();
  }

  async addTimeline(
    fields: Partial<Timeline> = {},
    slots: SlotRanges = ALL_SLOTS,
  ): Promise<ScriptedTimeline> {
    const name = createName(this.time);
    const { replicationId = randomBytes(20).toString('hex'), start = 0, parent = null } = fields;
    const snapshot = { parts: parent === null ? 1 : 0, bytes: 0 };
    const server = { address: 'a:1', engine: { name: 'redis', version: '7.0.0' }, encodings: {} };
    if (parent === null) await this.archive.write(formatPartName(name, 0), Buffer.alloc(0));
    await this.archive.write(`timelines/${name}`, {
      name,
      replicationId,
      start,
      parent,
      snapshot,
      ...server,
    });
    const { shard = this.#timelines.length + 1 } =
      this.#timelines.find((one) => one.name === parent || one.replicationId === replicationId) ??
      {};
    const timeline = { name, replicationId, shard, end: start, database: 0, slots };
    this.#timelines.push(timeline);
    return timeline;
  }

  /** Stores one segment. A command is a list of arguments, or arguments separated by spaces. */
  async append(
    timeline: ScriptedTimeline,
    ...commands: (string | (string | Buffer)[])[]
  ): Promise<void> {
    const bytes = Buffer.concat(
      commands.map((args) => encodeCommand(Array.isArray(args) ? args : args.split(' '))),
    );
    const selected = commands
      .map((args) => /^SELECT (\d+)$/.exec(String(args))?.[1])
      .findLast(Boolean);
    const database = (timeline.database = Number(selected ?? timeline.database));
    const range = {
      from: timeline.end,
      to: timeline.end + bytes.length,
      sequence: this.time,
      database,
    };
    timeline.end = range.to;
    await this.archive.write(formatSegmentName(timeline.name, range), bytes);
  }

  /** Stores an index with one round of marks, and advances the time by a second. */
  async mark(...timelines: ScriptedTimeline[]): Promise<void> {
    const { time, keyPrefixes } = this;
    const config = `config/${createName(time)}`;
    const marks = timelines.map(
      ({ name, replicationId, shard, end, slots, hasVectorWrites, settledOffset }) =>
        createMark(time, {
          startTime: time - 5,
          replicationId,
          shard,
          timeline: name,
          offset: end,
          slots,
          config,
          ...(keyPrefixes && { keyPrefixes }),
          ...(hasVectorWrites && { hasVectorWrites }),
          ...(settledOffset !== undefined && { settledOffset }),
        }),
    );
    for (const timeline of timelines) timeline.settledOffset = undefined;
    await this.archive.write(config, { settings: {}, users: [] });
    this.#previous = await writeRound(this.archive, marks, this.#previous);
    this.time += 1000;
  }
}
