import type { RedundancyWarning } from './redundancy.ts';
import type { ProxyStatus } from './snapshot.ts';

/** Warns about Redis settings that servers have rejected or no longer have. Servers with the same problem share a warning. */
export function findSettingWarnings(proxies: readonly ProxyStatus[]): RedundancyWarning[] {
  const problems = proxies.flatMap(({ cluster, settingProblems = [] }) =>
    settingProblems.filter(({ kind }) => kind !== 'pending').map((each) => ({ ...each, cluster })),
  );
  const groups = new Map<string, typeof problems>();
  for (const problem of problems) {
    const key = [problem.cluster, problem.name, problem.kind, problem.detail].join(' ');
    groups.set(key, [...(groups.get(key) ?? []), problem]);
  }
  return [...groups.values()].flatMap(([first, ...others]): RedundancyWarning[] => {
    if (first === undefined) return [];
    const { cluster, server, name, kind, value, detail } = first;
    const servers = `Redis server ${server}${others.length > 0 ? ` and ${others.length} more` : ''}`;
    if (kind === 'rejected') {
      const message =
        `${servers} rejected ${name} "${value}" of cluster ${cluster}: ${detail}. ` +
        `Correct it with "undermoon cluster config set ${cluster}", or remove it with "unset"`;
      return [{ code: 'REDIS_SETTING_REJECTED', message }];
    }
    const message =
      `${name} is "${detail}" on ${servers}, but "${value}" in cluster ${cluster}. ` +
      `Restore it with CONFIG SET on the server, or store the new value with "undermoon cluster config set ${cluster}"`;
    return [{ code: 'REDIS_SETTING_DRIFT', message }];
  });
}
