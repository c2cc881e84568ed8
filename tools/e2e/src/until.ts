export { until, within } from '@undermoon/testkit';
