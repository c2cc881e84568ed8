import { checkMetricsReference } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { COORDINATOR_METRICS } from '../src/internal.ts';

test('the metrics reference is current', () => {
  expect(() => checkMetricsReference('coordinator', COORDINATOR_METRICS)).not.toThrow();
});
