import { groupBy } from '@undermoon/runtime';
import { createFinding, nameFirst, type Finding } from '../problem.ts';
import type { ProxyStatus } from '../snapshot.ts';

/** Warns about Redis settings that servers have rejected or no longer have. Servers with the same problem share a warning. */
export function findSettingWarnings(proxies: readonly ProxyStatus[]): Finding[] {
  const problems = proxies.flatMap(({ cluster, settingProblems = [] }) =>
    settingProblems
      .filter(({ kind }) => kind !== 'pending')
      .map((each) => ({ ...each, address: each.server, cluster })),
  );
  const groups = groupBy(problems, ({ cluster, name, kind, detail }) =>
    [cluster, name, kind, detail].join(' '),
  );
  return [...groups.values()].map((group) => {
    const [{ cluster, address, name, kind, value, detail }] = group;
    const servers = `Redis server ${nameFirst(group)}`;
    if (kind === 'rejected') {
      return createFinding('REDIS_SETTING_REJECTED', 'warning', address, {
        cluster,
        name,
        message: `${servers} rejected ${name} "${value}" of cluster ${cluster}: ${detail}`,
      });
    }
    return createFinding('REDIS_SETTING_DRIFT', 'warning', address, {
      cluster,
      name,
      message: `${name} is "${detail}" on ${servers}, but "${value}" in cluster ${cluster}`,
    });
  });
}
