import type { NodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { EPOCH_RESET_AFTER_MS, findNewMaster, isReportedDown } from './sentinel-decision.ts';

const master = (host: string, epoch: number) => ({ address: `${host}:1` as NodeAddress, epoch });
const report = (sentinelId: string, host: string, epoch: number) => ({
  ...master(host, epoch),
  sentinelId,
  sentinelCount: 3,
});

test('one Sentinel with a higher epoch outweighs the others', () => {
  const reports = [report('x', 'a', 1), report('y', 'b', 2), report('z', 'a', 1)];
  expect(findNewMaster(null, reports, 0)).toEqual(master('b', 2));
  expect(findNewMaster(master('a', 1), reports, 0)).toEqual(master('b', 2));
  expect(findNewMaster(master('b', 2), reports, 0)).toBeNull();
});

test('a stale minority is ignored for ever, even under two addresses', () => {
  const reports = [report('x', 'a', 1), report('x', 'a', 1)];
  expect(findNewMaster(master('b', 2), reports, Infinity)).toBeNull();
});

test('a majority with a lower epoch wins only after it had time to catch up', () => {
  const reports = [report('x', 'a', 0), report('y', 'a', 0)];
  expect(findNewMaster(master('b', 2), reports, EPOCH_RESET_AFTER_MS - 1)).toBeNull();
  expect(findNewMaster(master('b', 2), reports, EPOCH_RESET_AFTER_MS)).toEqual(master('a', 0));
});

test.each([
  ['s_down,master,failover_in_progress,force_failover', 'wait_start', false],
  ['master,failover_in_progress,force_failover', 'select_slave', false],
  ['s_down,master,failover_in_progress,force_failover', 'select_slave', true],
  ['s_down,o_down,master,failover_in_progress', 'wait_start', true],
  ['s_down,master', undefined, true],
])('a master with the flags %s in state %s is down: %s', (flags, state, isDown) => {
  expect(isReportedDown(flags, state)).toBe(isDown);
});
