// A scene is one history: its clients, and the faults that hit them. Each of `SCENES` sets up one kind of violation, so
// that a proxy with that defect fails it every time.
import { requireDefined } from '@undermoon/runtime';
import type { SeededRandom } from '@undermoon/testkit';
import { COUNTS, FLUSHES } from './database-forms.ts';
import { EXPIRING_WRITES, SPEND_QUOTA } from './expiry-forms.ts';
import { CACHE, DATABASE, EXPIRING, QUEUE, VALUES } from './families.ts';
import { FAILURES, type FaultName, STALLS, type Target } from './faults.ts';
import {
  EVAL,
  GET,
  GROUP_FORMS,
  MGET,
  MSET,
  PIPELINES,
  READ_FORMS,
  SET_GET,
  UNDECLARED,
} from './group-forms.ts';
import type { Family, GroupForm } from './groups.ts';
import { MOVE, MOVE_ACROSS, PUSH, READ_LISTS, REAPERS } from './queue-forms.ts';
import type { Cast } from './workload.ts';

export interface Scene extends Cast {
  readonly name: string;
  readonly steps: readonly { readonly fault: FaultName; readonly stall: Target['stall'] }[];
  /** A history with fewer proves nothing. */
  readonly operationsMin: number;
  /** True if it needs two replicas and the setting `local_reads`, which then stays on for the other scenes. */
  readonly needsLocalReads?: boolean;
}

const OPERATIONS_PER_STEP_MIN = { all: 300, client: 2, fault: 3 };

function repeat<T>(length: number, ...items: readonly T[]): T[] {
  return items.flatMap((item) => Array.from({ length }, () => item));
}

function createScene(
  name: string,
  faults: readonly FaultName[],
  family: Family = VALUES,
  forms: readonly GroupForm[] = [],
): Scene {
  const { client, fault: own } = OPERATIONS_PER_STEP_MIN;
  return {
    name,
    hasSingleKeys: false,
    families: [[family, forms]],
    steps: faults.map((fault) => ({ fault, stall: 'cut-all' })),
    operationsMin: faults.length * Math.max(own, client * forms.length),
  };
}

const CALM = repeat<FaultName>(6, 'none');
const DATABASE_FORMS = [...FLUSHES, ...COUNTS, ...GROUP_FORMS];

export const SCENES = {
  unconfirmed: { ...createScene('unconfirmed', ['kill', 'unplug']), hasSingleKeys: true },
  relock: createScene('relock', ['kill-lender', 'kill-lender']),
  switchover: createScene('switchover', repeat(14, 'drain')),
  pipelines: createScene('pipelines', ['cut-pipeline', 'cut-pipeline']),
  blocking: createScene('blocking', CALM, QUEUE, [
    ...repeat(2, PUSH, ...REAPERS),
    ...repeat(5, MOVE),
    READ_LISTS,
  ]),
  undeclared: createScene('undeclared', CALM, VALUES, [
    ...repeat(3, UNDECLARED, EVAL),
    ...repeat(2, MSET),
    GET,
  ]),
  watchedExpiry: createScene('watched-expiry', CALM, EXPIRING, repeat(4, SPEND_QUOTA)),
  sharedExpiry: createScene('shared-expiry', CALM, EXPIRING, [
    ...EXPIRING_WRITES,
    ...repeat(4, ...READ_FORMS),
  ]),
  flushes: createScene('flushes', CALM, DATABASE, [...FLUSHES, ...repeat(2, MSET, MGET), SET_GET]),
  counts: createScene('counts', CALM, DATABASE, [...COUNTS, ...GROUP_FORMS]),
  database: createScene('database', CALM, DATABASE, DATABASE_FORMS),
  prefixes: {
    ...createScene('prefixes', ['prefixes', 'kill-during-prefixes', 'prefixes']),
    restFactor: 2,
    families: [
      [VALUES, [...GROUP_FORMS, GET, SET_GET, UNDECLARED]],
      [EXPIRING, [...EXPIRING_WRITES, SPEND_QUOTA, ...READ_FORMS]],
      [QUEUE, [PUSH, MOVE, MOVE_ACROSS, ...REAPERS, READ_LISTS]],
    ],
  },
  notices: { ...createScene('notices', repeat(6, 'cut-replica')), needsLocalReads: true },
  lockNotices: { ...createScene('lock-notices', repeat(2, 'cut-lender')), needsLocalReads: true },
  cache: createScene('cache', repeat(5, 'fill-cache'), CACHE, GROUP_FORMS),
} as const satisfies Record<string, Scene>;

/** Plans every operation under every fault. Flushes and evictions would hide lost writes, so they follow on their own. */
export function planMixedScenes(random: SeededRandom, replicas: number): Scene[] {
  const offset = random.int(STALLS.length);
  const steps = [...FAILURES, ...(['kill-coordinators', 'drain', 'scale'] as const)]
    .filter((fault) => fault !== 'kill-lender' && (replicas > 1 || fault !== 'kill-successor'))
    .map((fault, index) => ({
      fault,
      stall: requireDefined(STALLS[(offset + index) % STALLS.length]),
      order: random.int(1000),
    }))
    .toSorted((a, b) => a.order - b.order);
  const families: Cast['families'] = [
    [VALUES, [...repeat(2, ...GROUP_FORMS), UNDECLARED, ...PIPELINES]],
    [EXPIRING, [...EXPIRING_WRITES, SPEND_QUOTA, ...READ_FORMS]],
    [QUEUE, [PUSH, MOVE, MOVE, MOVE_ACROSS, ...REAPERS, READ_LISTS]],
  ];
  const operationsMin = steps.length * OPERATIONS_PER_STEP_MIN.all;
  return [
    { name: 'mixed', hasSingleKeys: true, restFactor: 5, families, steps, operationsMin },
    createScene('database', ['none', 'none'], DATABASE, DATABASE_FORMS),
    createScene('cache', ['fill-cache'], CACHE, GROUP_FORMS),
  ];
}
