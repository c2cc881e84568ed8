import { checkMetricsReference } from '@undermoon/testkit';
import { test } from 'vitest';
import { COORDINATOR_METRICS } from '../src/index.ts';

test('the metrics reference is current', () => {
  checkMetricsReference('coordinator', COORDINATOR_METRICS);
});
