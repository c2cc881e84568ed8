// A setup file for vitest. It gives fast-check a fixed seed in the tiers that gate a change.
import * as fc from 'fast-check';
import { chooseSeed } from './seeded-random.ts';

fc.configureGlobal({ seed: chooseSeed(undefined) });
