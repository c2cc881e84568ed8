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
export type { WorkloadReport } from './tour-workload.ts';
export { runTour } from './tour.ts';
export type { TourOptions, TourStep } from './tour.ts';
