import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { openReplicationStream } from '@undermoon/replication-stream';
import { parseInfo } from '@undermoon/resp';
import type { SlotRanges } from '@undermoon/slots';
import { findEngine, startRedis, type RedisServerOptions } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';

import { openArchive } from '../src/archive/archive.ts';
import {
  createName,
  FORMAT,
  formatPartName,
  formatSegmentName,
  MANIFEST_NAME,
  type Mark,
} from '../src/archive/layout.ts';
import { ALL_SLOTS } from '../src/archive/rounds.ts';
import type { ExportOptions } from '../src/index.ts';
import { createMark, writeRound } from './memory-archive.ts';

/** Arguments separated by spaces, or a list of them. */
type Command = string | [string, ...(string | Buffer)[]];

interface Shard {
  readonly snapshot?: readonly Command[];
  readonly log?: readonly Command[];
  readonly slots?: SlotRanges;
  /** Changes the recorded log and snapshot. */
  readonly edit?: (bytes: Buffer) => Buffer;
}

interface RecordedShard {
  readonly rdb: Buffer;
  readonly log: Buffer;
  /** The server's INFO. */
  readonly info: ReadonlyMap<string, string>;
  readonly slots?: SlotRanges | undefined;
}

interface RecordOptions {
  readonly engine?: string;
  readonly version?: string;
  readonly time?: number;
  readonly settings?: Record<string, string>;
}

export type Recorded = ExportOptions & { location: string; tempDir: string; engine: string };

async function connectToNewServer(options: RedisServerOptions): Promise<[Redis, string]> {
  const args = ['--repl-diskless-sync-delay', '0', '--enable-debug-command', 'yes'];
  const server = await startRedis({ ...options, args });
  const client = new Redis(server.port, server.host);
  onTestFinished(() => {
    client.disconnect();
    return server.stop();
  });
  return [client, path.join(server.dataDir, 'dump.rdb')];
}

async function run(client: Redis, commands: readonly Command[] = []): Promise<void> {
  for (const command of commands) {
    const [name, ...args] = typeof command === 'string' ? command.split(' ') : command;
    await client.call(name, ...args);
  }
}

/** Runs commands on a real server, and returns its snapshot and its replication stream. */
export async function recordShard(shard: Shard, engine: string): Promise<RecordedShard> {
  const [client, dump] = await connectToNewServer({ engine });
  await run(client, [...(shard.snapshot ?? []), 'SAVE', 'CONFIG SET repl-diskless-sync no']);
  const rdb = readFileSync(dump);
  const commands: Buffer[] = [];
  await using stream = openReplicationStream({
    port: client.options.port!,
    onCommand: ({ bytes, start, end }) => commands.push(Buffer.from(bytes.subarray(start, end))),
  });
  await stream.started;
  await run(client, shard.log);
  const info = new Map(parseInfo(await client.info()));
  await expect
    .poll(() => stream.offset, { timeout: 30_000, interval: 10 })
    .toBeGreaterThanOrEqual(Number(info.get('master_repl_offset')));
  const { edit = (bytes: Buffer) => bytes } = shard;
  return { rdb: edit(rdb), log: edit(Buffer.concat(commands)), info, slots: shard.slots };
}

/** Runs commands on one real server per shard, and archives the result as one point. Returns options to export it. */
export async function recordArchive(
  shards: readonly Shard[],
  options: RecordOptions = {},
): Promise<Recorded> {
  const { engine = findEngine().path, time = Date.now() } = options;
  const recorded = await Promise.all(shards.map((shard) => recordShard(shard, engine)));
  return storeArchive(recorded, { ...options, engine, time });
}

/** Archives snapshots and their logs as one point. Returns options to export it. */
export async function storeArchive(
  shards: readonly RecordedShard[],
  options: RecordOptions = {},
): Promise<Recorded> {
  const { engine = findEngine().path, time = Date.now(), settings = {} } = options;
  const root = mkdtempSync(path.join(tmpdir(), 'export-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [location, tempDir] = [path.join(root, 'archive'), path.join(root, 'out')];
  for (const directory of [location, tempDir]) mkdirSync(directory);
  writeFileSync(
    path.join(location, MANIFEST_NAME),
    JSON.stringify({ format: FORMAT, id: 'id', cluster: 'demo' }),
  );
  const key = randomBytes(32).toString('hex');
  const archive = await openArchive({ location, key });
  const config = `config/${createName(time)}`;
  await archive.write(config, { settings, users: [] });
  const marks: Mark[] = [];
  for (const { rdb, log, info, slots = ALL_SLOTS } of shards) {
    const name = createName(time);
    const product = info.has('valkey_version') ? 'valkey' : 'redis';
    await archive.write(formatPartName(name, 0), rdb.subarray(0, 50));
    await archive.write(formatPartName(name, 1), rdb.subarray(50));
    await archive.write(formatSegmentName(name, { from: 0, to: log.length, sequence: time }), log);
    await archive.write(`timelines/${name}`, {
      name,
      replicationId: info.get('master_replid')!,
      start: 0,
      parent: null,
      snapshot: { parts: 2, bytes: rdb.length },
      address: 'source:6379',
      engine: { name: product, version: options.version ?? info.get(`${product}_version`)! },
      encodings: {},
    });
    const position = { shard: marks.length + 1, timeline: name, offset: log.length };
    marks.push(createMark(time, { ...position, slots, config }));
  }
  await writeRound(archive, marks);
  return { location, key, engine, tempDir, file: path.join(tempDir, 'dump.rdb') };
}

/** Loads an exported file into a plain server. */
export async function loadExport({ file, engine }: Recorded): Promise<Redis> {
  const [client, dump] = await connectToNewServer({ engine });
  cpSync(file, dump);
  await client.call('DEBUG', 'RELOAD', 'NOSAVE');
  return client;
}

/** Replaces a timestamp, as text or as a 64-bit integer, so that a test need not wait for it. It drops an RDB checksum. */
export function replaceTime(from: number, to: number): (bytes: Buffer) => Buffer {
  return (bytes) => {
    const text = bytes
      .toString('latin1')
      .replaceAll(`${from}`, `${to}`)
      .replaceAll(toBinary(from), () => toBinary(to));
    const edited = Buffer.from(text, 'latin1');
    return /^(?:REDIS|VALKEY)/.test(text) ? edited.fill(0, edited.length - 8) : edited;
  };
}

function toBinary(time: number): string {
  return Buffer.from(BigInt64Array.of(BigInt(time)).buffer).toString('latin1');
}
