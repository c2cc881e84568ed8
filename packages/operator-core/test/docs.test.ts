import { checkMetricsReference } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { OPERATOR_METRICS } from '../src/index.ts';

test('the metrics reference is current', () => {
  expect(() => checkMetricsReference('operator', OPERATOR_METRICS)).not.toThrow();
});
