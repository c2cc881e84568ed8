export type { CancelTimer, Clock, Millis } from './clock.ts';
export { silentLogger } from './logger.ts';
export type { LogFields, Logger } from './logger.ts';
export { ok, err } from './outcome.ts';
export type { Outcome } from './outcome.ts';
export type { Random } from './random.ts';
export type { Step } from './step.ts';
export { unreachable } from './unreachable.ts';
export type { Variants } from './variants.ts';
