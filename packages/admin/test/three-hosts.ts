import type { ControlMember } from '@undermoon/broker-api/client';
import type { ReportChange } from '@undermoon/testkit/reports';

import type { ProxyStatus, Snapshot } from '../src/status/snapshot.ts';
import { createLayout, observeLayout } from './reports.ts';

/** Three hosts, each with a whole control plane. The third has the spare, and `report` changes the first. */
export function install(
  changes: Record<string, Partial<ControlMember> & Partial<ProxyStatus>> = {},
  report: ReportChange = {},
  failureQuorum = 1,
): Snapshot {
  const layout = createLayout(3);
  const assignments = layout.proxies.map((proxy, index) =>
    index < 2
      ? createLayout(2).proxies[index]!
      : {
          ...proxy,
          cluster: null,
          nodes: proxy.nodes.map((node) => ({
            ...node,
            role: 'master' as const,
            shard: undefined,
            slots: [],
            peers: [],
          })),
        },
  );
  const snapshot = observeLayout({ ...layout, proxies: assignments }, report);
  const members = (['etcd', 'broker', 'coordinator'] as const).flatMap((kind) =>
    [1, 2, 3].map((n) => ({
      kind,
      name: kind + n,
      host: `10.0.0.${n}`,
      isUp: true,
      ...changes[kind + n],
    })),
  );
  const proxies = snapshot.proxies.map((proxy, index) => ({
    ...proxy,
    ...changes[`proxy${index + 1}`],
  }));
  return {
    ...snapshot,
    proxies,
    controlPlane: { members, failureQuorum, usesSpares: true, etcd: null },
  };
}
