import type { Schedule } from './schedule.ts';
import { CRASHES } from './schedules/crashes.ts';
import { DELETION_SCHEDULES } from './schedules/deletions.ts';
import { LARGE_VALUES } from './schedules/large-values.ts';
import { LATENCIES } from './schedules/latencies.ts';
import { LINKS } from './schedules/links.ts';
import { ORDINARY } from './schedules/ordinary.ts';
import { SPLIT_COMMANDS } from './schedules/split-commands.ts';

/** All migration schedules. */
export const SCHEDULES: readonly Schedule[] = [
  ...ORDINARY,
  ...CRASHES,
  ...LINKS,
  ...DELETION_SCHEDULES,
  ...LATENCIES,
  ...LARGE_VALUES,
  ...SPLIT_COMMANDS,
];
