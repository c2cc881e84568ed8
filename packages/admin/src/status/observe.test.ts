import { encodeProxyReport, parseProxyReport } from '@undermoon/cluster-meta';
import { createReport } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

it('accepts a report only if its certificate expiry is a valid date', () => {
  const isAccepted = (certificateExpiresAt: number): boolean => {
    const proxy = { cluster: null, desiredEpoch: 1, nodes: [] };
    return parseProxyReport(encodeProxyReport(createReport(proxy, { certificateExpiresAt }))).ok;
  };
  expect([1.8e9, 1e13].map(isAccepted)).toEqual([true, false]);
});
