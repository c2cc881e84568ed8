// For undermoon's own packages. These exports can change in any release.
export { COORDINATOR_OPTIONS } from './core/option-table.ts';
export { COORDINATOR_METRICS } from './shell/metrics.ts';
