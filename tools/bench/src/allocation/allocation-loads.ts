import type { LoadPart } from '../redis-benchmark.ts';

/** A load under which the proxy's allocations are measured, with its limits. */
export interface AllocationLoad {
  readonly name: string;
  readonly part: LoadPart;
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
 * Maximum heap growth over a load, measured after a full garbage collection. Without a leak, it reaches about 220 KiB.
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
const FULL = 10_000_000;
const FULL_UNPIPELINED = 1_000_000;

/** All loads, in the order of the table. */
export const ALLOCATION_LOADS: readonly AllocationLoad[] = [
  load('get-64-p16', 16, GET),
  load('get-64-p32', 32, GET),
  load('set-64-p16', 16, SET),
  load('get-64-p1', 1, GET),
];

function load(name: string, pipeline: number, args: readonly string[]): AllocationLoad {
  return {
    name,
    part: { connections: 50, pipeline, command: args, isKeptAlive: true },
    requests: pipeline === 1 ? FULL_UNPIPELINED : FULL,
    bounds: { turnBytesMax: TURN_BYTES_MAX, requestBytesMax: RUN_BYTES_MAX / pipeline },
  };
}
