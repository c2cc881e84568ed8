import { getPreloadedPart, MIX_SHARDS } from '../mix/mix-rows.ts';
import type { LoadPart } from '../redis-benchmark.ts';

/** A load under which the proxy's allocations are measured, with its limits. */
export interface AllocationLoad {
  readonly name: string;
  readonly part: LoadPart;
  /** Number of servers. With several, clients use the standalone port. Default: 1. */
  readonly shards?: number;
  /** Request count of a full run. Shorter runs scale it down. */
  readonly requests: number;
  readonly bounds: AllocationBounds;
}

/** Allocation limits. One event loop iteration handles every ready socket, so its cost is shared by many requests. */
export interface AllocationBounds {
  /** Bytes allowed per event loop iteration. */
  readonly turnBytesMax: number;
  /** Additional bytes allowed per request. */
  readonly requestBytesMax: number;
}

/**
 * Maximum heap growth per shard over a load, measured after a full garbage collection. Without a leak, it reaches about 220 KiB.
 * Leaking one small object per ten commands adds megabytes.
 */
export const GROWTH_BYTES_MAX: number = 512 * 1024;

/** Timers and samplers allocate at a fixed rate, which adds up when a busy machine stretches a load. */
export const SECOND_BYTES_MAX: number = 256 * 1024;

const GET = ['GET', 'v64:__rand_int__'];
const SET = ['SET', 'v64:__rand_int__', 'v'.repeat(64)];
/** An Immediate, the runtime's objects for calling it, and one buffer view per backend write: about 350 bytes. */
const TURN_BYTES_MAX = 500;
/** One buffer view per client write above 4 KiB. A busy machine merges more replies into each write. */
const RUN_BYTES_MAX = 96;
/** The slow log times one command in 1,000, and copies its arguments. That cost is not shared by a turn or a write. */
const SAMPLING_BYTES_MAX = 2;
const FULL = 10_000_000;
const FULL_UNPIPELINED = 1_000_000;

/** All loads, in the order of the table. */
export const ALLOCATION_LOADS: readonly AllocationLoad[] = [
  load('get-64-p16', 16, GET),
  load('get-64-p32', 32, GET),
  load('set-64-p16', 16, SET),
  load('get-64-p1', 1, GET),
  createMixLoad('get-p16', 4_000_000, 120),
  createMixLoad('mget-10', 400_000, 1000),
  createMixLoad('mget-100', 100_000, 2200),
];

function createMixLoad(name: string, requests: number, requestBytesMax: number): AllocationLoad {
  return {
    name: `mix-${name}`,
    part: getPreloadedPart(name),
    shards: MIX_SHARDS,
    requests,
    bounds: { turnBytesMax: MIX_SHARDS * TURN_BYTES_MAX, requestBytesMax },
  };
}

function load(name: string, pipeline: number, args: readonly string[]): AllocationLoad {
  return {
    name,
    part: { connections: 50, pipeline, command: args, isKeptAlive: true },
    requests: pipeline === 1 ? FULL_UNPIPELINED : FULL,
    bounds: {
      turnBytesMax: TURN_BYTES_MAX,
      requestBytesMax: RUN_BYTES_MAX / pipeline + SAMPLING_BYTES_MAX,
    },
  };
}
