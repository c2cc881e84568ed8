// The file with which `keepData` resumes a cluster, next to the broker's metadata and the servers' append-only files.
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { isJsonObject } from '@undermoon/cluster-meta';
import { tryParseJson } from '@undermoon/runtime';

import { LocalClusterError } from './errors.ts';
import { isNewerFormat } from './file-format.ts';
import { parseTopology, type LocalClusterOptions } from './options.ts';
import type { ClusterPlan } from './plan.ts';
import { hasRunIds } from './run-ids.ts';

/** Written once the cluster has been ready. A directory that has this file is never emptied. */
const KEPT_FILE = 'cluster.json';
/** The next content of `KEPT_FILE`. On its own, it marks a first start that never became ready. */
const NEXT_FILE = `${KEPT_FILE}.new`;
/** Versions the whole directory. Raise the number only for a change that an earlier release must not ignore. */
const FORMAT = 'undermoon-cluster-1';
const NEW_CLUSTER_ADVICE = 'For a new cluster, set options.directory to another directory';

/** The content of `KEPT_FILE`. Other releases may have added fields, which are written back. */
export interface KeptCluster {
  readonly format: string;
  /** Never rewritten, because release 0.1 opens the directory only if it finds exactly the names that it wrote. */
  readonly options: Readonly<Record<string, unknown>>;
  /** Includes the hosts that were added later. */
  readonly plan: ClusterPlan;
}

/** Describes a new cluster by its addresses and the options that created it. */
export function createKeptCluster(options: LocalClusterOptions, plan: ClusterPlan): KeptCluster {
  return { format: FORMAT, options: selectFixedOptions(options), plan };
}

/** Lets the next run empty the directory, unless `writeKeptCluster` follows. */
export function markFirstStart(directory: string): void {
  writeFileSync(path.join(directory, NEXT_FILE), '');
}

/** Replaces the file atomically. */
export function writeKeptCluster(directory: string, kept: KeptCluster): void {
  const next = path.join(directory, NEXT_FILE);
  writeFileSync(next, JSON.stringify(kept), { flush: true });
  renameSync(next, path.join(directory, KEPT_FILE));
}

/**
 * Returns the cluster that a directory keeps, or `null` if it has none.
 * @throws LocalClusterError DIRECTORY_UNUSABLE if the file is lost or damaged, or has a newer format
 */
export function readKeptCluster(directory: string): KeptCluster | null {
  const file = path.join(directory, KEPT_FILE);
  if (!existsSync(file)) {
    if (!hasKeptServers(directory)) return null;
    const message = `${directory} has the data of a kept cluster, but ${KEPT_FILE} is missing. To resume the cluster, restore that file from a copy. ${NEW_CLUSTER_ADVICE}`;
    throw new LocalClusterError('DIRECTORY_UNUSABLE', message);
  }
  const kept = tryParseJson(readFileSync(file, 'utf8'));
  if (isKeptCluster(kept)) return kept;
  const problem = isNewerFormat(kept, FORMAT)
    ? `${directory} has a cluster of a newer release of undermoon. Use that release to resume it`
    : `${file} is damaged, or is not from undermoon. To resume its cluster, restore it from a copy`;
  throw new LocalClusterError('DIRECTORY_UNUSABLE', `${problem}. ${NEW_CLUSTER_ADVICE}`);
}

/** @throws LocalClusterError INVALID_OPTION if the options ask for another cluster than the kept one */
export function checkKeptOptions(
  directory: string,
  kept: KeptCluster,
  options: LocalClusterOptions,
): void {
  // Only the names that this release knows are compared. One that the writer did not know was turned off.
  const changes = Object.entries(selectFixedOptions(options)).flatMap(([name, given]) => {
    const value = kept.options[name] ?? false;
    if (value === (given ?? false)) return [];
    if (value === false) return `without options.${name}`;
    return `with options.${name}${value === true ? '' : ` ${JSON.stringify(value)}`}`;
  });
  if (changes.length === 0) return;
  const message = `${directory} has a cluster that was created ${changes.join(', ')}. Start it the same way to resume it; you can scale and configure it once it runs. ${NEW_CLUSTER_ADVICE}`;
  throw new LocalClusterError('INVALID_OPTION', message);
}

function hasKeptServers(directory: string): boolean {
  const names = readdirSync(directory);
  return !names.includes(NEXT_FILE) && names.some((name) => hasRunIds(path.join(directory, name)));
}

function isKeptCluster(value: unknown): value is KeptCluster {
  if (!isJsonObject(value) || value['format'] !== FORMAT) return false;
  const { options, plan } = value;
  return (
    isJsonObject(options) &&
    isJsonObject(plan) &&
    isJsonObject(plan['broker']) &&
    ['coordinators', 'proxies', 'fixedPorts'].every((name) => Array.isArray(plan[name]))
  );
}

/**
 * Selects the options that only take effect when a cluster is created. A new one must be `undefined` unless it is
 * turned on, so that it is not written, and releases that lack it still open the directory.
 */
function selectFixedOptions(options: LocalClusterOptions): KeptCluster['options'] {
  const { shape, memberCount: _, ...topology } = parseTopology(options);
  const { keepData, durability, serversPerProxy, secure = false } = options;
  const size = { shards: undefined, replicas: undefined, nodes: undefined, ...shape };
  // The message names an option by its key, and takes true for "given".
  const sharding = { 'sharding: false': options.sharding === false || undefined };
  return { keepData, ...size, ...topology, serversPerProxy, durability, secure, ...sharding };
}
