import type { NodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { ServerPermits } from '../../event-loop/server-permits.ts';
import { ALL_KEYS } from '../../protocol/notice.ts';
import { CopyLease } from './copy-lease.ts';

const NODE = 'b:6000' as NodeAddress;
const INFO = '\r\nmaster_link_status:up\r\n';
const GRANT = { leaseMs: 250, term: 3, wallMs: 0, master: 'a:6000', marked: [] };
const at = (ms: number) => ({ monotonicMs: ms, wallMs: ms });

function start() {
  const permits = new ServerPermits();
  const useTerm = (shardTerm: number): void =>
    permits.set(NODE, { until: 0, neededReplicas: [], isReplica: true, shardTerm });
  useTerm(GRANT.term);
  const lease = new CopyLease(permits.watch(NODE));
  const first = lease.begin(at(0), 1);
  expect([first.hashes, lease.marks.has(7)]).toEqual([[ALL_KEYS], true]);
  lease.apply(first, GRANT, INFO, at(40));
  return { lease, useTerm };
}

it('counts from the request, on both clocks, and ends with the term', () => {
  const { lease, useTerm } = start();
  expect([lease.isValid(249, 249), lease.isValid(250, 0), lease.isValid(0, 250)]).toEqual([
    true,
    false,
    false,
  ]);
  useTerm(4);
  expect(lease.isValid(50, 50)).toBe(false);
});

it('clears only the marks from before the request that have ended at the master', () => {
  const { lease } = start();
  for (const hash of [1, 2, 3]) lease.marks.add(hash);
  const request = lease.begin(at(100), 1);
  for (const hash of [3, 4]) lease.marks.add(hash);
  lease.apply(request, { ...GRANT, marked: [2] }, INFO, at(110));
  expect(request.hashes).toEqual([1, 2, 3]);
  expect([1, 2, 3, 4, 5].filter((hash) => lease.marks.has(hash))).toEqual([2, 3, 4]);
});

it('marks all keys if a renewal arrives after the lease has ended, because notices may be missing', () => {
  const { lease } = start();
  lease.apply(lease.begin(at(200), 1), GRANT, INFO, at(260));
  expect(lease.marks.has(7)).toBe(true);
  lease.apply(lease.begin(at(270), 1), GRANT, INFO, at(280));
  expect(lease.marks.has(7)).toBe(false);
});

it('keeps all keys marked after a flush during the request', () => {
  const { lease } = start();
  const request = lease.begin(at(100), 1);
  lease.marks.add(ALL_KEYS);
  lease.apply(request, GRANT, INFO, at(110));
  expect(lease.marks.has(7)).toBe(true);
});

it("widens the margin of expiry by what the master's clock may be ahead", () => {
  const { lease } = start();
  lease.apply(lease.begin(at(100), 1), { ...GRANT, wallMs: 5100 }, INFO, at(110));
  expect(lease.marginMs).toBe(5100);
});

it('takes no lease for a replica without a link', () => {
  const { lease } = start();
  const info = INFO.replace(':up', ':down');
  expect(lease.apply(lease.begin(at(200), 1), GRANT, info, at(210))).toBe(false);
  expect(lease.isValid(300, 300)).toBe(false);
});
