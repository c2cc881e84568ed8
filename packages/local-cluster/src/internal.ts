// For undermoon's own packages. These exports can change in any release.
export { getProcessStartTime } from './process-identity.ts';
export { readRunFile } from './run-file.ts';
export { launchCluster } from './start-cluster.ts';
export type { WorkloadReport } from './tour-workload.ts';
export { runTour } from './tour.ts';
export type { TourOptions, TourStep } from './tour.ts';
