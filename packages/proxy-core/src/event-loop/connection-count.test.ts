import { expect, test } from 'vitest';
import { ACTIVE_CLIENTS_MIN } from './client-load.ts';
import { LARGE_REQUEST_BYTES, chooseConnectionCount } from './connection-count.ts';

const options = { usual: 2, large: 12 };

test.each([
  ['uses more connections for large requests', 2, LARGE_REQUEST_BYTES, 1000, 12],
  ['returns to fewer connections for small requests', 4, 100, 1000, 2],
  ['keeps a high count for medium requests', 4, 450, 1000, 4],
  ['keeps a low count for medium requests', 2, 450, 1000, 2],
  ['ignores a period with few requests', 2, 1_000_000, 99, 2],
])('%s', (_, count, meanBytes, requests, expected) => {
  const bytes = meanBytes * requests;
  const period = { bytes, requests, reads: requests / 10, activeClients: 10 };
  expect(chooseConnectionCount(count, period, options)).toBe(expected);
});

test('never uses fewer connections for large requests than for small ones', () => {
  const period = { bytes: 1e6, requests: 1000, reads: 1000, activeClients: 500 };
  expect(chooseConnectionCount(8, period, { usual: 8, large: 4 })).toBe(8);
});

test('never uses more connections for unpipelined large requests than for pipelined ones', () => {
  const period = { bytes: 1e6, requests: 1000, reads: 1000, activeClients: 10 };
  expect(chooseConnectionCount(2, period, { usual: 2, large: 3 })).toBe(3);
});

const single = { bytes: 50_000, requests: 1000, reads: 900 };

test.each([
  ['uses one connection for many unpipelined clients', single, ACTIVE_CLIENTS_MIN, 1],
  ['uses the default for fewer clients', single, ACTIVE_CLIENTS_MIN - 1, 2],
  ['uses the default for pipelining clients', { ...single, reads: 500 }, 800, 2],
  ['doubles the default for large unpipelined requests', { ...single, bytes: 600_000 }, 200, 4],
])('%s', (_, load, activeClients, expected) => {
  expect(chooseConnectionCount(2, { ...load, activeClients }, options)).toBe(expected);
});

test('keeps the count during an idle period', () => {
  const period = { bytes: 0, requests: 0, reads: 0, activeClients: 0 };
  expect(chooseConnectionCount(1, period, options)).toBe(1);
});
