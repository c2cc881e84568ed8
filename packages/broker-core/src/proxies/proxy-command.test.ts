import { parseNodeAddress } from '@undermoon/cluster-meta';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, test, vi } from 'vitest';
import { createRejectionLog } from './proxy-command.ts';

test('logs a rejected login once, and a proxy that is down never', () => {
  const error = vi.fn<() => void>();
  const onFailure = createRejectionLog(
    { ...silentLogger, error },
    { ...systemClock, monotonicMs: () => 0 },
  );
  const proxy = parseNodeAddress('10.0.0.1:6001')!;
  onFailure(proxy, { ok: false, code: 'CONNECT_REFUSED', message: 'connect ECONNREFUSED' });
  expect(error).not.toHaveBeenCalled();
  const rejection = { ok: false, code: 'AUTH_REFUSED', message: 'WRONGPASS' } as const;
  onFailure(proxy, rejection);
  onFailure(proxy, rejection);
  expect(error).toHaveBeenCalledOnce();
});
