import { checkMetricsReference } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { PROXY_METRICS } from '../src/stats/proxy-metrics.ts';

test('the metrics reference is current', () => {
  expect(() => checkMetricsReference('proxy', PROXY_METRICS)).not.toThrow();
});
