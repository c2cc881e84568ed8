import { groupBy } from '@undermoon/runtime';
import { createProblem, nameFirst, type Problem } from './problem.ts';
import type { ProxyStatus } from './snapshot.ts';

/** Warns about Redis settings that servers have rejected or no longer have. Servers with the same problem share a warning. */
export function findSettingWarnings(proxies: readonly ProxyStatus[]): Problem[] {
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
    const set = `"undermoon cluster config set ${cluster} ${name} <value>"`;
    if (kind === 'rejected') {
      return createProblem('REDIS_SETTING_REJECTED', 'warning', address, {
        cluster,
        message: `${servers} rejected ${name} "${value}" of cluster ${cluster}: ${detail}`,
        fix: `Correct it with ${set}, or remove it with "undermoon cluster config unset ${cluster} ${name}"`,
      });
    }
    return createProblem('REDIS_SETTING_DRIFT', 'warning', address, {
      cluster,
      message: `${name} is "${detail}" on ${servers}, but "${value}" in cluster ${cluster}`,
      fix: `Restore it with CONFIG SET on the server, or store the new value with ${set}`,
    });
  });
}
