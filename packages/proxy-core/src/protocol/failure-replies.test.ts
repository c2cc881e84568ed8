import { expect, test } from 'vitest';
import {
  ERROR_PREFIX_BYTES,
  isNotExecuted,
  isUnsent,
  POOL_EXHAUSTED,
  serverFullReply,
  UNAVAILABLE_ERROR,
  unknownOutcomeReply,
  unreachableReply,
} from './failure-replies.ts';
import { errorReply, REPLY_EXECABORT, REPLY_SLOT_DOWN } from './replies.ts';

test.each([
  ['unreachable', true, true, true, unreachableReply('host:1')],
  ['maxclients', true, true, true, serverFullReply('host:1')],
  ['CLUSTERDOWN', false, true, true, REPLY_SLOT_DOWN],
  ['EXECABORT', false, true, false, REPLY_EXECABORT],
  ['lost', false, false, true, unknownOutcomeReply('host:1', 'lost')],
  ['timeout', false, false, true, unknownOutcomeReply('host:1', 'timeout')],
  ['pool exhausted', false, false, true, errorReply(POOL_EXHAUSTED)],
  ['BUSYKEY', false, false, false, errorReply('BUSYKEY Target key name already exists.')],
])('%s: unsent %s, not executed %s, unavailable %s', (_, unsent, notExecuted, down, reply) => {
  expect(isUnsent(reply)).toBe(unsent);
  expect(isNotExecuted(reply)).toBe(notExecuted);
  expect(UNAVAILABLE_ERROR.test(reply.toString('latin1', 0, ERROR_PREFIX_BYTES))).toBe(down);
});
