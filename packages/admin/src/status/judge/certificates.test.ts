import { expect, test } from 'vitest';

import { healthyCluster } from '../../../test/snapshots.ts';
import { findCertificateWarnings, listCertificates } from './certificates.ts';

const DAY = 86_400;

test.each([
  [[31, 90], undefined],
  [[90, 29.5], 'the TLS certificate or CA of broker b1 expires within 30 days'],
  [[-1, 3], 'the TLS certificate or CA of broker b0 has expired, and 1 more within 30 days'],
])('warns about certificates that expire in %j days', (days, expected) => {
  const certificates = days.map(
    (each, index) => ({ kind: 'broker', address: `b${index}`, expiresAt: each * DAY }) as const,
  );
  const snapshot = { ...healthyCluster(), deployment: { brokers: null, users: [], certificates } };
  expect(findCertificateWarnings(listCertificates(snapshot), 0)[0]?.message).toBe(expected);
});
