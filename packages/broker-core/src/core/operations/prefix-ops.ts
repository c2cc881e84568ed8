// Changes a cluster's prefix rules: pausing → copying → deleting, or → undoing if the copy fails. `jobs/prefix-loop.ts`
// finds out when a phase has ended. Slots stay where they are meanwhile.
import type { StoredCluster } from '@undermoon/broker-api';
import {
  formatPrefixes,
  listMovingPrefixes,
  nextEpoch,
  parsePrefixes,
} from '@undermoon/cluster-meta';
import {
  done,
  rejected,
  type StoreCommand,
  type StoreCommands,
  type StoreError,
  type StoreStep,
} from '../state/command.ts';
import { bumpCluster } from '../state/epoch.ts';
import { isMigrating, type StoreState } from '../state/model.ts';

const MOVING_SLOTS: ReadonlySet<StoreCommand['kind']> = new Set([
  'change-shape',
  'expand',
  'shrink',
  'rebalance',
  'move-slots',
  'scale',
]);

/** Returns the error for a command that could move slots while the keys of a prefix move, or else `null`. */
export function findPrefixConflict(state: StoreState, command: StoreCommand): StoreError | null {
  const cluster = 'name' in command ? state.clusters.get(command.name) : undefined;
  return cluster && MOVING_SLOTS.has(command.kind) ? describeChanging(cluster) : null;
}

function describeChanging({ name, config }: StoredCluster): StoreError | null {
  if (config.prefixChange === undefined) return null;
  const moving = formatPrefixes(listMovingPrefixes(config));
  const message = `cluster ${name} is moving the keys ${moving}; try again when that has ended`;
  return { ok: false, code: 'MIGRATION_RUNNING', message };
}

/** @param value The new value of the setting `key_prefixes`. */
export function beginPrefixChange(
  state: StoreState,
  cluster: StoredCluster,
  value: string,
): StoreStep {
  const { name, config } = cluster;
  const prefixes = parsePrefixes(value);
  if (prefixes === null) {
    const outcome = { ok: false, code: 'INVALID_CONFIG', message: 'INVALID_VALUE' } as const;
    return { state, events: [], outcome: { ...outcome, key: 'key_prefixes', value } };
  }
  const { prefixChange, keyPrefixes } = config;
  const expected =
    prefixChange?.phase === 'undoing' ? null : (prefixChange?.prefixes ?? keyPrefixes ?? []);
  if (expected !== null && formatPrefixes(expected) === formatPrefixes(prefixes))
    return done(state, []);
  const conflict = describeChanging(cluster);
  if (conflict !== null) return { state, events: [], outcome: conflict };
  if (isMigrating(cluster) || cluster.plannedShards !== undefined)
    return rejected(state, 'MIGRATION_RUNNING', `cluster ${name} is being scaled; wait for that`);
  if (config.role !== undefined)
    return rejected(
      state,
      'ROLE_MISMATCH',
      `cluster ${name} is ${config.role}, and takes no writes`,
    );
  const change = { id: nextEpoch(state.globalEpoch), prefixes, phase: 'pausing' } as const;
  const next = bumpCluster(state, { ...cluster, config: { ...config, prefixChange: change } });
  return done(next, [{ kind: 'config-changed', name }]);
}

/** Ends a phase, unless the cluster has changed since the proxies were asked. A new master has to be asked again. */
export function advancePrefixChange(
  state: StoreState,
  { name, epoch, failure }: StoreCommands['advance-prefixes'],
): StoreStep {
  const cluster = state.clusters.get(name);
  if (cluster?.epoch !== epoch) return done(state, []);
  const { prefixChange: change, keyPrefixes: before = [], ...rest } = cluster.config;
  if (change === undefined) return done(state, []);
  const undone = failure !== null && {
    kind: 'config-changed' as const,
    name,
    summary: `The prefixes of cluster ${name} stay as they were: ${failure}`,
  };
  const phase = NEXT_PHASES[change.phase][undone ? 1 : 0];
  if (phase !== null) {
    const config = { ...cluster.config, prefixChange: { ...change, phase } };
    return done(bumpCluster(state, { ...cluster, config }), undone ? [undone] : []);
  }
  const keyPrefixes = change.phase === 'deleting' ? change.prefixes : before;
  const config = keyPrefixes.length === 0 ? rest : { ...rest, keyPrefixes };
  const summary = `The prefixes of cluster ${name} are now: ${formatPrefixes(keyPrefixes) || 'none'}.`;
  const changed = change.phase === 'deleting' && { kind: 'config-changed' as const, name, summary };
  const event = changed || undone;
  return done(bumpCluster(state, { ...cluster, config }), event ? [event] : []);
}

/** The next phase after a success and after a failure. `null` ends the change. A deletion is never given up. */
const NEXT_PHASES = {
  pausing: ['copying', null],
  copying: ['deleting', 'undoing'],
  deleting: [null, 'deleting'],
  undoing: [null, 'undoing'],
} as const;
