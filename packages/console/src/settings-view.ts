// The settings of a cluster, with the values that its proxies and Redis servers report.
import { listSettings, type ProxyStatus } from '@undermoon/admin';
import {
  findConfigField,
  type ClusterConfig,
  type ProxyReport,
  type ServerUsage,
} from '@undermoon/cluster-meta';
import { groupBy, nameSome } from '@undermoon/runtime';

import type { Settings, SettingView } from './api-types.ts';

const VALUES_MAX = 5;
/** The settings that most users look for, which are listed first, and what the Redis parameters among them mean. */
const COMMON: Readonly<Record<string, string>> = {
  maxmemory: 'Memory limit for the data. ',
  'maxmemory-policy': 'Which keys to evict at maxmemory. noeviction rejects writes instead. ',
  durability: '',
  save: 'When to write a snapshot. The append-only file does not depend on it. ',
  maxclients: 'Maximum number of client connections. ',
};

/** Those of every supported server. The policies of a newer one can be typed under "Add Redis setting". */
const EVICTION_POLICIES = [
  'noeviction',
  ...['lru', 'lfu', 'random'].map((name) => `allkeys-${name}`),
  ...['lru', 'lfu', 'random', 'ttl'].map((name) => `volatile-${name}`),
];

type Reported = readonly { readonly address: string; readonly value: string }[];

/** The Redis parameters whose values the proxies report, whether or not the cluster stores them. */
const REPORTED: Readonly<Record<string, (report: ProxyReport, proxy: string) => Reported>> = {
  maxclients: ({ clientsMax }, address) => [{ address, value: `${clientsMax}` }],
  maxmemory: readServers(({ maxBytes }) => maxBytes),
  'maxmemory-policy': readServers(({ evictionPolicy }) => evictionPolicy),
  'repl-backlog-size': readServers(({ backlog }) => backlog?.sizeBytes),
  save: readServers(({ save }) => save),
};

/** Lists the settings that have an effect on these proxies, which are those of the cluster. */
export function buildSettings(config: ClusterConfig, proxies: readonly ProxyStatus[]): Settings {
  const stored = listSettings(config).filter(({ name }) => !findConfigField(name)?.isLegacy);
  const others = Object.keys(REPORTED).filter((name) => config.redis?.[name] === undefined);
  const all = [...stored, ...(others.length === 0 ? [] : listSettings(config, others))];
  const common = Object.keys(COMMON).flatMap((wanted) => all.filter(({ name }) => name === wanted));
  const settings = [...new Set([...common, ...all])];
  const unconfirmed = proxies
    .filter(({ epoch, desiredEpoch }) => epoch === null || epoch < desiredEpoch)
    .map(({ address }) => address);
  return {
    settings: settings.map((setting) => ({
      ...setting,
      description: (COMMON[setting.name] ?? '') + setting.description,
      choices: setting.name === 'maxmemory-policy' ? EVICTION_POLICIES : setting.choices,
      inForce: listInForce(setting, proxies),
    })),
    notices:
      unconfirmed.length === 0
        ? []
        : [
            `Other values may be in force on ${nameSome(unconfirmed)}, which cannot be reached or ${unconfirmed.length === 1 ? 'has' : 'have'} older metadata.`,
          ],
  };
}

function listInForce(
  { name, value: stored }: Pick<SettingView, 'name' | 'value'>,
  proxies: readonly ProxyStatus[],
): SettingView['inForce'] {
  const reported = proxies.flatMap(({ address, report }) =>
    report ? (REPORTED[name]?.(report, address) ?? []) : [],
  );
  const problems = proxies
    .flatMap(({ settingProblems = [] }) => settingProblems)
    .filter((problem) => problem.name === name);
  const values = new Map<string, string | null>(reported.map((each) => [each.address, each.value]));
  for (const { server, kind, detail } of problems)
    if (!values.has(server)) values.set(server, kind === 'drift' ? detail : null);
  const kinds = new Map(problems.map(({ server, kind }) => [server, kind]));
  const rows = [...values].map(([address, value]) => ({
    address,
    value,
    problem: kinds.get(address) ?? null,
  }));
  const groups = [...groupBy(rows, ({ value, problem }) => `${problem} ${value}`).values()]
    .toSorted((a, b) => b.length - a.length)
    .slice(0, VALUES_MAX);
  // Only the exceptions are reported for most settings.
  const isNowhere =
    problems.length > 0 &&
    proxies.every(({ nodes }) =>
      nodes.every(({ address, shard }) => shard === null || kinds.has(address)),
    );
  const usual = reported.length === 0 && stored !== null && !isNowhere ? [stored] : [];
  return [
    ...usual.map((value) => ({ value, where: null, problem: null })),
    ...groups.map((group, index) => {
      const [{ value, problem }] = group;
      const isUsual = index === 0 && problem === null;
      const where = isUsual ? null : nameSome(group.map(({ address }) => address));
      return { value, where, problem };
    }),
  ];
}

function readServers(read: (usage: ServerUsage) => string | number | null | undefined) {
  return ({ servers }: ProxyReport): Reported =>
    servers.flatMap(({ address, usage, shard }) => {
      const value = (shard === undefined ? null : usage && read(usage)) ?? null;
      return value === null ? [] : { address, value: `${value}` };
    });
}
