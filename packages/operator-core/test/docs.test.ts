import { checkMetricsReference } from '@undermoon/testkit';
import { test } from 'vitest';
import { OPERATOR_METRICS } from '../src/index.ts';

test('the metrics reference is current', () => {
  checkMetricsReference('operator', OPERATOR_METRICS);
});
