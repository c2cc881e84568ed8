/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export { createConsole } from './create-console.ts';
export type { ConsoleOptions } from './create-console.ts';
export { createUpstreamConsole } from './upstream-console.ts';
export type { UpstreamConsole, UpstreamConsoleOptions } from './upstream-console.ts';
export type { ObservedProxy } from './upstream/proxy-link.ts';
