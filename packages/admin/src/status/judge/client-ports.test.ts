import type { ClientOutage } from '@undermoon/broker-api/client';
import { describeFileShortage, toLinkTarget } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { install } from '../../../test/three-hosts.ts';
import { findProblems } from './problems.ts';
import { isSpare } from './conditions.ts';
import type { ProxyStatus, Snapshot } from '../snapshot.ts';

const [MEMBER, SPARE] = ['10.0.0.1:6001', '10.0.0.3:6001'];
const OUTAGE: ClientOutage = {
  phase: 'failing',
  since: 0,
  port: 'standalone',
  address: '10.0.0.1:6379',
  error: 'connection refused',
  cause: 'network',
  keepsMasters: false,
};

function change(address: string, fields: Partial<ProxyStatus>): Snapshot {
  const base = install();
  const proxies = base.proxies.map((each) =>
    each.address === address ? Object.assign({}, each, fields) : each,
  );
  return { ...base, proxies };
}

it('names the port and the error of a proxy that accepts no clients', () => {
  expect(findProblems(change(MEMBER, { clientOutage: OUTAGE }))).toContainEqual(
    expect.objectContaining({
      code: 'PROXY_UNUSABLE',
      severity: 'critical',
      message: expect.stringContaining(
        'standalone port 10.0.0.1:6379: connection refused',
      ) as string,
      fix: expect.stringContaining('TCP port 6379 on host-1') as string,
    }),
  );
});

it('names the file limit of a proxy that seems to be down', () => {
  const base = change(MEMBER, { epoch: null });
  const error = { kind: 'files', message: describeFileShortage(64) } as const;
  const link = { ...toLinkTarget('cluster', MEMBER), error, failingForMs: 3000 };
  const links = {
    reports: [{ kind: 'coordinator', name: 'c', links: [link] } as const],
    clocks: [],
  };
  const problems = findProblems({ ...base, controlPlane: { ...base.controlPlane!, links } });
  expect(problems.filter(({ subject }) => subject === MEMBER)).toMatchObject([
    {
      code: 'PROXY_OUT_OF_FILES',
      message: expect.stringContaining('limit is 64') as string,
      fix: expect.stringMatching(/^Raise its open file limit/) as string,
    },
  ]);
});

it('counts no proxy as a spare that has only just recovered', () => {
  const snapshot = change(SPARE, { clientOutage: { ...OUTAGE, phase: 'recovering' } });
  expect(snapshot.proxies.filter(isSpare)).toEqual([]);
  expect(findProblems(snapshot).map(({ code }) => code)).toContain('PROXY_DRAINED');
});

it.each([
  [2, 60, false],
  [3, 60, true],
  [3, 0, false],
])('judges a proxy with %i outages and %i s to wait', (outages, seconds, isFlapping) => {
  const damping = { outages, until: Math.floor(install().time / 1000) + seconds };
  const problems = findProblems(change(MEMBER, { damping }));
  expect(problems.some(({ code }) => code === 'PROXY_FLAPPING')).toBe(isFlapping);
});
