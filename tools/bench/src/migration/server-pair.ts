import { readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { keySlotOf, SLOT_COUNT } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis, startRedisCluster } from '@undermoon/testkit';
import { ClusterLoad } from '../cluster-load.ts';
import { parseProcessCpu } from '../proc-text.ts';
import type { DataSet, MoveFigures } from './subject.ts';

export interface ServerPair {
  readonly source: RedisServer;
  readonly destination: RedisServer;
}

/** What moves slots between two servers. */
export interface Mover {
  /** Where clients find all slots at first. Default: at the source. */
  readonly address?: string;
  /** Programs that take part, besides this one and its children that end. */
  readonly pids?: readonly number[];
  move(): Promise<void>;
  heldMs?(): readonly number[];
  stop?(): Promise<unknown>;
}

/** The slots up to this one move. */
export const LAST_SLOT = 8191;
export const MOVE_MS_MAX = 600_000;
const WARM_UP_MS = 2000;
const CALM_MS = 5000;
/** Clients are watched until they have found the new owner. */
const FOLLOW_MS = 200;
const KEYS_PER_SCRIPT = 8192;
/** Fills keys from ARGV[1] on, ARGV[2] of them. */
const MIXED = `
for i = tonumber(ARGV[1]), tonumber(ARGV[1]) + tonumber(ARGV[2]) - 1 do
  for j = 1, 20 do
    if i % 3 == 0 then redis.call('HSET', 'key:' .. i, 'field' .. j, 'value ' .. i)
    elseif i % 3 == 1 then redis.call('ZADD', 'key:' .. i, j, 'member ' .. j .. i)
    else redis.call('XADD', 'key:' .. i, j .. '-1', 'field', 'value ' .. i) end
  end
end`;

/** Fills a new server, does the move to another one, and says what it took. */
export async function measureMove(
  { engine, isCluster }: { readonly engine: string | null; readonly isCluster: boolean },
  data: DataSet,
  prepare: (pair: ServerPair) => Mover | Promise<Mover>,
): Promise<MoveFigures> {
  const args = ['--enable-debug-command', 'yes'];
  const options = engine === null ? { args } : { args, engine };
  const [source, destination] = isCluster
    ? (await startRedisCluster({ ...options, slots: [[0, SLOT_COUNT - 1], []] })).nodes
    : await Promise.all([startRedis(options), startRedis(options)]);
  if (destination === undefined) throw new Error('the cluster has only one node');
  let mover: Mover | undefined;
  try {
    await fill(source, data);
    const pair = { source, destination };
    mover = await prepare(pair);
    return await measure(pair, data, mover);
  } finally {
    await mover?.stop?.();
    await Promise.all([source.stop(), destination.stop()]);
  }
}

async function measure(pair: ServerPair, data: DataSet, mover: Mover): Promise<MoveFigures> {
  const { address = pair.source.address, pids = [] } = mover;
  const { clients, keys, valueBytes } = data;
  // With clients, the time of this program is theirs.
  const cpuNow = (): readonly number[] => [
    cpuOf(pair.source.pid),
    cpuOf(pair.destination.pid),
    pids.reduce((sum, pid) => sum + cpuOf(pid), cpuOf(process.pid, clients === undefined)),
  ];
  if (clients === undefined) return timed(mover, cpuNow);
  const randomKey = (): { slot: number; key: string } => {
    const key = `key:${Math.floor(Math.random() * keys)}`;
    return { slot: keySlotOf(key), key };
  };
  const owners = Array.from({ length: SLOT_COUNT }, () => address);
  const load = new ClusterLoad({ clients, randomKey, valueBytes: valueBytes ?? 0, owners });
  try {
    await wait(WARM_UP_MS);
    load.take();
    await wait(CALM_MS);
    const before = load.take();
    const figures = await timed(mover, cpuNow);
    await wait(FOLLOW_MS);
    return { ...figures, clients: { before, during: load.take(), heldMs: mover.heldMs?.() ?? [] } };
  } finally {
    load.stop();
  }
}

async function timed(mover: Mover, cpuNow: () => readonly number[]): Promise<MoveFigures> {
  const before = cpuNow();
  const since = performance.now();
  await mover.move();
  const elapsed = (performance.now() - since) / 1000;
  const [sourceCpu = 0, destinationCpu = 0, moverCpu = 0] = cpuNow().map(
    (seconds, index) => seconds - (before[index] ?? 0),
  );
  return { elapsed, sourceCpu, destinationCpu, moverCpu, clients: null };
}

async function fill(server: RedisServer, { keys, valueBytes }: DataSet): Promise<void> {
  await using client = await RawClient.connect(server.address);
  if (valueBytes !== null) {
    await client.command('DEBUG', 'POPULATE', `${keys}`, 'key', `${valueBytes}`);
    return;
  }
  for (let from = 0; from < keys; from += KEYS_PER_SCRIPT) {
    await client.command('EVAL', MIXED, '0', `${from}`, `${KEYS_PER_SCRIPT}`);
  }
}

/** Of a process and of its children that have ended: Valkey moves slots in a child. */
function cpuOf(pid: number, isOwnCounted = true): number {
  const { ownUs, endedChildrenUs } = parseProcessCpu(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  return ((isOwnCounted ? ownUs : 0) + endedChildrenUs) / 1e6;
}
