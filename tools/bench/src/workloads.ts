import type { LoadPart } from './redis-benchmark.ts';
import type { TargetName } from './targets.ts';

/**
 * `pinned` puts the proxy on one core, and Redis and the load generator on another. `free` leaves scheduling to the
 * kernel.
 */
export type Placement = 'pinned' | 'free';

export type Load =
  /** redis-benchmark at full speed. Multiple parts run concurrently. */
  | { readonly kind: 'flood'; readonly parts: readonly LoadPart[] }
  /** An open-loop load at a fixed request rate. */
  | { readonly kind: 'rate'; readonly requestsPerSecond: number; readonly connections: number }
  /** The first requests of a process that has just started. */
  | { readonly kind: 'cold'; readonly part: LoadPart; readonly requests: number }
  /** Connections that stay idle after one request. */
  | { readonly kind: 'idle'; readonly connections: number };

/** A workload produces one result row per target and placement. */
export interface Workload {
  readonly name: string;
  readonly title: string;
  readonly load: Load;
  /** Number of Redis servers behind the target. */
  readonly shards: number;
  readonly targets: readonly TargetName[];
  readonly placements: readonly Placement[];
  /** Also measured by a quick run. */
  readonly isQuick: boolean;
}

const SIZES = [
  { valueBytes: 64, name: '64', title: '64 B', keyPrefix: 'v64:' },
  { valueBytes: 1024, name: '1k', title: '1 KiB', keyPrefix: 'v1k:' },
] as const;

const SHAPES = [
  { connections: 50, pipeline: 1 },
  { connections: 200, pipeline: 1 },
  { connections: 50, pipeline: 16 },
  { connections: 50, pipeline: 32 },
] as const;

/** Key prefixes to preload before a run, with their value sizes. */
export const PRELOADED: readonly { readonly keyPrefix: string; readonly valueBytes: number }[] = [
  ...SIZES,
  { keyPrefix: '{m}:', valueBytes: 64 },
];

const RANDOM = '__rand_int__';
const PROXIES = ['undermoon', 'nutcracker'] as const;
const UNCLUSTERED = ['direct', ...PROXIES] as const;
const ALL = [...UNCLUSTERED, 'redis-cluster'] as const;

/** All workloads, in the order of the table. */
export function workloads(): readonly Workload[] {
  return [
    ...SHAPES.flatMap((shape) => SIZES.flatMap((size) => getAndSet(shape, size))),
    ...multiKey(),
    ...twoShards(),
    ...standalonePort(),
    ...twoThreads(),
    ...features(),
    {
      name: 'rate-40k',
      title: '40,000/s offered, 1 SET to 9 GET, 64 B',
      load: { kind: 'rate', requestsPerSecond: 40_000, connections: 50 },
      shards: 1,
      targets: UNCLUSTERED,
      placements: ['pinned', 'free'],
      isQuick: true,
    },
    {
      name: 'reconnect',
      title: 'connect, GET, close; 50 at a time',
      load: { kind: 'flood', parts: [{ ...get50('v64:'), isKeptAlive: false }] },
      shards: 1,
      targets: UNCLUSTERED,
      placements: ['pinned'],
      isQuick: true,
    },
    {
      name: 'cold-start',
      title: 'the first 60,000 GET of a new process',
      load: { kind: 'cold', part: get50('v64:'), requests: 60_000 },
      shards: 1,
      targets: PROXIES,
      placements: ['pinned'],
      isQuick: true,
    },
    {
      name: 'idle',
      title: `10,000 idle connections`,
      load: { kind: 'idle', connections: 10_000 },
      shards: 1,
      targets: UNCLUSTERED,
      placements: ['pinned'],
      isQuick: true,
    },
  ];
}

/** Selects by exact name, or else by prefix. Without names, selects all. Throws if a name matches nothing. */
export function selectByName<T extends { readonly name: string }>(
  all: readonly T[],
  names: readonly string[],
  noun = 'workload',
): readonly T[] {
  if (names.length === 0) return all;
  const chosen = new Set(
    names.flatMap((name) => {
      const exact = all.filter((workload) => workload.name === name);
      const found = exact.length > 0 ? exact : all.filter((one) => one.name.startsWith(name));
      if (found.length > 0) return found;
      throw new Error(
        `unknown ${noun} ${name}; available: ${all.map((one) => one.name).join(', ')}`,
      );
    }),
  );
  return all.filter((workload) => chosen.has(workload));
}

function getAndSet(shape: (typeof SHAPES)[number], size: (typeof SIZES)[number]): Workload[] {
  const { connections, pipeline } = shape;
  const isSmall = size.valueBytes === 64;
  return (['get', 'set'] as const).map((command) => ({
    name: `${command}-${size.name}-c${connections}-p${pipeline}`,
    title: `${command.toUpperCase()} ${size.title}, ${connections} connections, pipeline ${pipeline}`,
    load: {
      kind: 'flood',
      parts: [{ ...shape, command: buildCommand(command, size), isKeptAlive: true }],
    },
    shards: 1,
    targets: ALL,
    placements: isSmall || pipeline === 16 ? ['pinned', 'free'] : ['pinned'],
    isQuick: isSmall || pipeline === 16,
  }));
}

/** All keys share a hash tag, so that clusters accept the command. */
function multiKey(): Workload[] {
  const keys = Array.from({ length: 10 }, () => `{m}:${RANDOM}`);
  const pairs = keys.flatMap((key) => [key, createValue(64)]);
  return [
    { name: 'mget-10', title: 'MGET of 10', command: ['MGET', ...keys] },
    { name: 'mset-10', title: 'MSET of 10', command: ['MSET', ...pairs] },
  ].map(({ name, title, command }) => ({
    name: `${name}-c50-p1`,
    title: `${title} keys of one slot, 64 B, 50 connections, pipeline 1`,
    load: {
      kind: 'flood',
      parts: [{ connections: 50, pipeline: 1, command, isKeptAlive: true }],
    },
    shards: 1,
    targets: ALL,
    placements: ['pinned'],
    isQuick: false,
  }));
}

function twoShards(): Workload[] {
  return [1, 16].map((pipeline) => ({
    name: `mixed-2-shards-c50-p${pipeline}`,
    title: `GET and SET 64 B over two Redis, 50 connections, pipeline ${pipeline}`,
    load: {
      kind: 'flood',
      parts: (['get', 'set'] as const).map((command) => ({
        connections: 25,
        pipeline,
        command: buildCommand(command, SIZES[0]),
        isKeptAlive: true,
      })),
    },
    shards: 2,
    targets: PROXIES,
    placements: ['pinned'],
    isQuick: false,
  }));
}

/** Measures the overhead of the standalone port, and cross-slot MGET, which the cluster port rejects. */
function standalonePort(): Workload[] {
  const shared = { shards: 1, placements: ['pinned'], isQuick: true } as const;
  const mget = ['MGET', ...Array.from({ length: 10 }, () => `${SIZES[0].keyPrefix}${RANDOM}`)];
  return [
    ...[1, 16].map((pipeline): Workload => ({
      ...shared,
      name: `standalone-get-64-c50-p${pipeline}`,
      title: `GET 64 B, 50 connections, pipeline ${pipeline}, standalone port against cluster port`,
      load: {
        kind: 'flood',
        parts: [
          { connections: 50, pipeline, command: buildCommand('get', SIZES[0]), isKeptAlive: true },
        ],
      },
      targets: ['undermoon', 'undermoon-standalone', 'nutcracker'],
    })),
    {
      ...shared,
      name: 'standalone-mget-10-c50-p1',
      title: 'MGET of 10 keys of any slots, 64 B, 50 connections, pipeline 1',
      load: {
        kind: 'flood',
        parts: [{ connections: 50, pipeline: 1, command: mget, isKeptAlive: true }],
      },
      targets: ['direct', 'undermoon-standalone', 'nutcracker'],
    },
  ];
}

/** Runs unpinned, because a second event loop gains nothing on the same core. */
function twoThreads(): Workload[] {
  const createLoad = (pipeline: number): Load => ({
    kind: 'flood',
    parts: [
      { connections: 50, pipeline, command: buildCommand('get', SIZES[0]), isKeptAlive: true },
    ],
  });
  return [
    ...[1, 16, 32].map((pipeline): Workload => ({
      name: `threads-get-64-c50-p${pipeline}`,
      title: `GET 64 B, 50 connections, pipeline ${pipeline}, two event loops against one`,
      load: createLoad(pipeline),
      shards: 1,
      targets: ['undermoon', 'undermoon-2-threads'],
      placements: ['free'],
      isQuick: true,
    })),
    {
      name: 'threads-standalone-get-64-c50-p16',
      title: 'GET 64 B, 50 connections, pipeline 16, standalone port, two event loops against one',
      load: createLoad(16),
      shards: 1,
      targets: ['undermoon-standalone', 'undermoon-standalone-2-threads'],
      placements: ['free'],
      isQuick: false,
    },
  ];
}

/** Measures upstream mode in front of a Redis Cluster, and what users, plugins and TLS cost. */
function features(): Workload[] {
  const shared = { shards: 1, placements: ['pinned'], isQuick: true } as const;
  const create = (
    feature: string,
    command: 'get' | 'set',
    pipeline: number,
    targets: readonly TargetName[],
  ): Workload => ({
    ...shared,
    name: `${feature}-${command}-64-c50-p${pipeline}`,
    title: `${command.toUpperCase()} 64 B, 50 connections, pipeline ${pipeline}`,
    load: {
      kind: 'flood',
      parts: [
        { connections: 50, pipeline, command: buildCommand(command, SIZES[0]), isKeptAlive: true },
      ],
    },
    targets,
  });
  return [
    ...(['get', 'set'] as const).flatMap((command) =>
      [1, 16].map((pipeline) => ({
        ...create('upstream', command, pipeline, ['undermoon-upstream-cluster', 'nutcracker']),
        shards: 3,
      })),
    ),
    create('acl', 'get', 16, ['undermoon', 'undermoon-full-rights', 'undermoon-100-patterns']),
    create('plugins', 'get', 16, [
      'undermoon-upstream',
      'undermoon-unmatched-hook',
      'undermoon-command-hook',
      'undermoon-reply-hook',
    ]),
    ...[1, 16].map((pipeline) =>
      create('tls', 'get', pipeline, ['direct-tls', 'stunnel', 'undermoon-tls']),
    ),
    {
      ...shared,
      name: 'tls-idle',
      title: '3,000 idle TLS connections',
      load: { kind: 'idle', connections: 3000 },
      targets: ['undermoon-tls'],
    },
  ];
}

function get50(keyPrefix: string): LoadPart {
  const command = ['GET', `${keyPrefix}${RANDOM}`];
  return { connections: 50, pipeline: 1, command, isKeptAlive: true };
}

function buildCommand(command: 'get' | 'set', size: (typeof SIZES)[number]): readonly string[] {
  const key = `${size.keyPrefix}${RANDOM}`;
  return command === 'get' ? ['GET', key] : ['SET', key, createValue(size.valueBytes)];
}

function createValue(bytes: number): string {
  return 'v'.repeat(bytes);
}
