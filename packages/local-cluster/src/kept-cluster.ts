// What `keepData` stores in the directory, next to the broker's metadata and the servers' append-only files.
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { withProbe } from '@undermoon/admin/internal';
import type { NodeAccess } from '@undermoon/admin';
import { isJsonObject } from '@undermoon/cluster-meta';
import { tryParseJson } from '@undermoon/runtime';

import type { ChildSpec } from './child.ts';
import { LocalClusterError } from './errors.ts';
import { parseTopology, type LocalClusterOptions } from './options.ts';
import type { ClusterPlan } from './plan.ts';

/** Written once the cluster has been ready. A directory that has this file is never emptied. */
export const KEPT_FILE = 'cluster.json';
const FORMAT = 'undermoon-cluster-1';
const RUN_IDS_FILE = 'run-ids';
/** The broker may not have heard of the latest processes, if their starts were interrupted. */
const RUN_IDS_MAX = 10;

interface KeptCluster {
  readonly options: Readonly<Record<string, unknown>>;
  /** Includes the hosts that were added later. */
  readonly plan: ClusterPlan;
}

/** Records the addresses of a cluster, and the options that created it. */
export function keepPlan(directory: string, options: LocalClusterOptions, plan: ClusterPlan): void {
  const file = path.join(directory, KEPT_FILE);
  const text = JSON.stringify({ format: FORMAT, options: selectFixedOptions(options), plan });
  writeFileSync(`${file}.new`, text, { flush: true });
  renameSync(`${file}.new`, file);
}

/**
 * Returns the plan of the cluster that a directory keeps, or `null` if it has none.
 * @throws LocalClusterError INVALID_OPTION if the options ask for another cluster, or DIRECTORY_UNUSABLE
 */
export function readKeptPlan(directory: string, options: LocalClusterOptions): ClusterPlan | null {
  const file = path.join(directory, KEPT_FILE);
  if (!existsSync(file)) return null;
  const kept = tryParseJson(readFileSync(file, 'utf8'));
  const restart = 'For an empty cluster, delete that directory or change options.directory';
  if (!isKeptCluster(kept)) {
    const message = `${file} is corrupt, or from another release. ${restart}`;
    throw new LocalClusterError('DIRECTORY_UNUSABLE', message);
  }
  const given = selectFixedOptions(options);
  const changes = Object.keys({ ...kept.options, ...given }).flatMap((name) => {
    const value = kept.options[name];
    if (value === given[name]) return [];
    if ((value ?? false) === false) return `without options.${name}`;
    return `with options.${name}${value === true ? '' : ` ${JSON.stringify(value)}`}`;
  });
  if (changes.length === 0) return kept.plan;
  const message = `${directory} has a cluster that was created ${changes.join(', ')}. Start it the same way to resume it; you can scale and configure it once it runs. ${restart}`;
  throw new LocalClusterError('INVALID_OPTION', message);
}

function isKeptCluster(value: unknown): value is KeptCluster {
  return isJsonObject(value) && value['format'] === FORMAT;
}

/** Selects the options that only take effect when a cluster is created. */
function selectFixedOptions(options: LocalClusterOptions): KeptCluster['options'] {
  const { shape, memberCount: _, ...topology } = parseTopology(options);
  const { keepData, durability, serversPerProxy, secure = false } = options;
  // The message names an option by its key, and takes true for "given".
  const sharding = { 'sharding: false': options.sharding === false };
  return { keepData, ...shape, ...topology, serversPerProxy, durability, secure, ...sharding };
}

/** Notes the run ID of a Redis server in its data directory, for `formatCleanRunArgs`. */
export async function recordRunId({ address, cwd }: ChildSpec, access: NodeAccess): Promise<void> {
  const info = await withProbe(address, access, (probe) => probe.queryFields('INFO', 'server'));
  const ids = new Set([info?.get('run_id'), ...readRunIds(cwd)]);
  writeFileSync(path.join(cwd, RUN_IDS_FILE), [...ids].slice(0, RUN_IDS_MAX).join('\n'));
}

/**
 * Returns the arguments that tell a proxy that its server has all data of the earlier processes, as `REDIS_WRAPPER`
 * does. With `appendfsync always`, that holds however they ended.
 */
export function formatCleanRunArgs(directory: string): string[] {
  if (!readdirSync(directory).some((name) => name.startsWith('appendonly'))) return [];
  return readRunIds(directory).flatMap((id) => ['--user', `undermoon-clean-${id}`, 'off']);
}

function readRunIds(directory: string): string[] {
  const file = path.join(directory, RUN_IDS_FILE);
  return existsSync(file) ? (readFileSync(file, 'utf8').match(/\w{40}/g) ?? []) : [];
}
