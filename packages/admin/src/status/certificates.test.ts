import { expect, test } from 'vitest';

import { findCertificateWarnings, listCertificates } from './certificates.ts';

const DAY = 86_400;

test.each([
  [[31, 90], undefined],
  [[90, 29.5], 'the TLS certificate or CA of broker b1 expires within 30 days. Replace'],
  [[-1, 3], 'the TLS certificate or CA of broker b0 has expired, and 1 more within 30 days.'],
])('warns about certificates that expire in %j days', (days, expected) => {
  const brokers = new Map(days.map((each, index) => [`b${index}`, each * DAY]));
  const [warning] = findCertificateWarnings(listCertificates(brokers, { proxies: [] }), 0);
  expect(warning?.message.slice(0, expected?.length)).toBe(expected);
});
