import { checkMetricsReference } from '@undermoon/testkit';
import { test } from 'vitest';
import { PROXY_METRICS } from '../src/stats/proxy-metrics.ts';

test('the metrics reference is current', () => {
  checkMetricsReference('proxy', PROXY_METRICS);
});
