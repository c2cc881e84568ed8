import { silentLogger } from '@undermoon/runtime';
import { expect, it } from 'vitest';
import type { CoordinatorNotice } from '../core/notice.ts';
import { logNotice } from './notice-log.ts';

it.each([
  [{ kind: 'push-failed', code: 'PROXY_UNREACHABLE' }, false],
  [{ kind: 'push-failed', code: 'PROXY_REFUSED' }, true],
  [{ kind: 'push-failed', code: 'PROXY_TIMEOUT' }, true],
  [{ kind: 'server-unavailable', problem: 'down' }, false],
  [{ kind: 'server-unavailable', problem: 'write-error' }, true],
  [{ kind: 'failover-blocked', reason: 'DRAINED' }, false],
  [{ kind: 'failover-blocked', reason: 'PARTNER_DOWN' }, true],
])('warns only of what a restart does not explain: %j', (notice, isExpected) => {
  let hasWarned = false;
  const warn = (): boolean => (hasWarned = true);
  logNotice({ ...silentLogger, warn, error: warn }, notice as CoordinatorNotice);
  expect(hasWarned).toBe(isExpected);
});
