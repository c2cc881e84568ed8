/**
 * This entry point is stable: an export is deprecated for one minor release before it changes incompatibly.
 * @packageDocumentation
 */
export { denyCommands } from './deny-commands.ts';
export type { DenyCommandsOptions } from './deny-commands.ts';
export { rateLimit } from './rate-limit.ts';
export type { RateLimitOptions } from './rate-limit.ts';
export { readOnly } from './read-only.ts';
export type { ReadOnlyOptions } from './read-only.ts';
