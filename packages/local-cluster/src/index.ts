/**
 * This entry point is stable: an export is deprecated for one minor release before it changes incompatibly.
 * @packageDocumentation
 */
export type { ProcessExit, ProcessKind } from './child.ts';
export type { CredentialFiles } from './credentials.ts';
export { findDefaultEngine } from './default-engine.ts';
export type { Engine } from './engine.ts';
export { LocalClusterError } from './errors.ts';
export type { LocalClusterErrorCode } from './errors.ts';
export type { ClusterSeed, HostSelector, LocalCluster, WaitOptions } from './local-cluster.ts';
export type {
  LocalProcess,
  LocalProxy,
  ProcessStartOptions,
  ProgramSettings,
} from './local-process.ts';
export type { ClientOptions } from './logins.ts';
export type { ClusterSettings, LocalClusterOptions } from './options.ts';
export type { ScaleTarget } from './shape.ts';
export { startCluster } from './start-cluster.ts';
