import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { heartbeat } from '../../test/arbitraries.ts';
import { expectError, unwrap } from '../../test/outcomes.ts';
import { encodeHeartbeat, parseHeartbeat } from './heartbeat.ts';

const IDLE = { boot_id: 'a', lease_epoch: 0, taking_over: false, requests: [], servers: [] };

test('round-trips any heartbeat', async () => {
  await fc.assert(
    fc.property(heartbeat, (value) => {
      expect(unwrap(parseHeartbeat(encodeHeartbeat(value)))).toEqual(value);
    }),
  );
});

test('ignores unknown fields', () => {
  expect(unwrap(parseHeartbeat(JSON.stringify({ ...IDLE, added_later: 1 }))).bootId).toBe('a');
});

test.each([
  ['OK', 'not JSON'],
  // The ID is sent back in a comma-separated list of flags.
  [JSON.stringify({ ...IDLE, boot_id: 'a,FORCE' }), 'boot_id'],
  [JSON.stringify({ ...IDLE, requests: [{ id: 'a' }] }), 'requests[0].proxy_address'],
])('rejects %s', (text, message) => {
  expect(expectError(parseHeartbeat(text))).toContain(message);
});
