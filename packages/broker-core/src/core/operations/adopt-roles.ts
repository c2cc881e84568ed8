// Recovery of a broker whose metadata is stale or lost. The proxies have the newest roles and the matching data, so
// their reports replace the broker's state, one cluster at a time:
//
// - No proxy has newer metadata: the cluster is unchanged.
// - The reported shards cover every slot exactly once: they become the cluster's shards.
// - All members report that they are in no cluster: the cluster is deleted.
// - Anything else: nothing changes and the result is ROLES_DIFFER. If forced, the broker keeps its own shards and
//   adopts only the roles that match them.
//
// An adopted cluster also gets the ACL users of its proxies, so that a backup does not revive revoked passwords.
//
// Finally all epochs are raised above the highest proxy epoch, so that the proxies accept the broker's metadata
// again, and all tracked shards become out of sync until their masters mark them in sync. This is skipped while a proxy is unreachable and no other has newer metadata, because raising the epoch
// could let stale roles overwrite that proxy's newer ones.

import type { StoredCluster } from '@undermoon/broker-api';
import {
  describeNewerData,
  parseConfigFields,
  EPOCH_ZERO,
  type ClusterConfig,
  type ClusterName,
  type DocumentUsers,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { err, ok, type Outcome } from '@undermoon/runtime';
import type { ReportedRoles, RoleReport } from '../state/reported-roles.ts';
import {
  done,
  type ApplyContext,
  type StoreCommand,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { recoverEpoch } from '../state/epoch.ts';
import { inferFormerReplicas } from '../state/former-replica.ts';
import { storeViolations } from '../state/invariants.ts';
import {
  createEmptyCluster,
  withAssignment,
  withCluster,
  withMembership,
  withoutCluster,
  type StoreState,
} from '../state/model.ts';
import { createOutOfSync } from '../state/shard-record.ts';
import { withShards } from '../state/shard.ts';
import {
  applyReportedRoles,
  rebuildShards,
  type ReportedCluster,
} from '../placement/rebuild-shards.ts';
import { findReportedLayout, isAhead } from '../placement/reported-shards.ts';
import { findSettingConflict, withoutPlan } from '../state/shape.ts';

type AdoptRoles = Extract<StoreCommand, { kind: 'adopt-roles' }>;

const UNREADABLE_USERS =
  "its proxies did not reveal their ACL users; check the broker's control_password";

/** Adopts the roles reported by the proxies and raises all epochs above theirs. */
export function adoptRoles(
  state: StoreState,
  { reports, isForced }: AdoptRoles,
  context: ApplyContext,
): StoreStep {
  if (!isForced && isInconclusive(state, reports)) return done(state, []);
  const layout = findReportedLayout(state, reports);
  const names = new Set([...state.clusters.keys(), ...layout.shards.map(({ cluster }) => cluster)]);
  const events: StoreEvent[] = [];
  const differences: string[] = [];
  let next = state;
  for (const name of names) {
    const shards = layout.shards.filter(({ cluster }) => cluster === name);
    const members = [...layout.members].flatMap(([proxy, cluster]) =>
      cluster === name ? proxy : [],
    );
    const claim = { name, reports, shards, members };
    if (!isOutdated(state, claim)) continue;
    const config = readReportedConfig(claim);
    if (!config.ok) return rejectWithConflicts(state, [config.message]);
    const found = rebuildCluster(state, claim, config.value, { ...context, isForced });
    const hasConflicts = found.differences.length > 0;
    differences.push(...found.differences.map((text) => `cluster ${name}: ${text}`));
    const rebuilt = hasConflicts ? withReportedRoles(state, claim) : found.cluster;
    // The servers' data is marked with the ID that their proxies have.
    const id = listNewestFirst(name, reports).find(({ clusterId }) => clusterId)?.clusterId;
    const cluster = rebuilt && { ...rebuilt, ...(id && { id }) };
    const users = findNewestUsers(state, claim, cluster?.proxies ?? []);
    if (users === 'redacted') differences.push(`cluster ${name}: ${UNREADABLE_USERS}`);
    const adopted = users === 'redacted' ? state.clusters.get(name)?.users : users;
    // The plan may be older than the proxies' roles.
    next = replaceCluster(next, name, cluster && withUsers(withoutPlan(cluster), adopted));
    events.push({ kind: 'roles-adopted', name });
  }
  next = clearRecoveryFlags(updateFailedMarks(state, adoptAssignments(next, reports), reports));
  const isUnknown = [...names].some(
    (name) => !state.clusters.has(name) && !next.clusters.has(name),
  );
  if (differences.length > 0 && (!isForced || isUnknown))
    return rejectWithConflicts(state, differences);
  next = inferFormerReplicas(state, trackManagedShards(next, reports));
  const raised = recoverEpoch(next, highestEpoch(reports));
  if (!raised.outcome.ok) return { ...raised, state };
  const violations = storeViolations(raised.state);
  if (violations.length > 0) return rejectWithConflicts(state, [...differences, ...violations]);
  return { ...raised, events: [...events, ...raised.events] };
}

/** Checks whether a command is safe while the state is stale, that is, cannot send outdated roles to proxies. */
export function isAllowedWhileBehind({ kind }: StoreCommand): boolean {
  return ALLOWED_WHILE_BEHIND.has(kind);
}

const ALLOWED_WHILE_BEHIND: ReadonlySet<StoreCommand['kind']> = new Set([
  'adopt-roles',
  'restore',
  'add-proxy',
  'remove-proxy',
  'withdraw-report',
  'purge-failures',
  'create-token',
  'revoke-token',
  'report-backup',
  'report-backup-check',
  'record-problems',
]);

/** Checks whether some proxy is unreachable while no reachable proxy has newer metadata. */
export function isInconclusive(state: StoreState, reports: readonly RoleReport[]): boolean {
  return (
    reports.some(({ metadata }) => metadata === null) &&
    !reports.some((each) => isAhead(state, each))
  );
}

/** The metadata of one cluster, as reported by its proxies. */
interface Claim extends ReportedCluster {
  readonly name: ClusterName;
  readonly reports: readonly RoleReport[];
}

// False if no proxy has newer metadata. That includes a cluster deleted since its proxies were last synced.
function isOutdated(state: StoreState, { name, reports }: Claim): boolean {
  return reports.some((each) => {
    const isMember = state.proxies.get(each.proxy)?.cluster === name;
    return (isMember || each.metadata?.cluster === name) && isAhead(state, each);
  });
}

function rebuildCluster(
  state: StoreState,
  claim: Claim,
  reportedConfig: ClusterConfig | null,
  context: ApplyContext & { readonly isForced: boolean },
): { readonly cluster: StoredCluster | null; readonly differences: readonly string[] } {
  const { name, reports } = claim;
  const before = state.clusters.get(name) ?? createEmptyCluster(name, context.defaultClusterConfig);
  if (claim.members.length === 0) {
    const unreachable = before.proxies.filter((address) => !hasMetadata(reports, address));
    if (unreachable.length === 0) return { cluster: null, differences: [] };
    const text = `no reachable proxy is still a member, and there is no metadata from ${unreachable.join(', ')}`;
    return { cluster: null, differences: [text] };
  }
  const { cluster, differences } = rebuildShards(state, before, claim, context.isForced);
  const config = {
    ...(reportedConfig ?? before.config),
    // Proxies do not get this field.
    ...(before.config.backupArchiveId && { backupArchiveId: before.config.backupArchiveId }),
  };
  // The desired number of replicas is not on the proxies, so it yields to the settings.
  if (config.recreateLostShards)
    return { cluster: { ...cluster, config, layout: 'shards', replicas: 0 }, differences };
  const replicas = findSettingConflict(state, { ...cluster, config }) ? 1 : cluster.replicas;
  return { cluster: { ...cluster, config, replicas }, differences };
}

function listNewestFirst(name: ClusterName, reports: readonly RoleReport[]): ReportedRoles[] {
  return reports
    .flatMap(({ metadata }) => (metadata?.cluster === name ? [metadata] : []))
    .toSorted((one, other) => other.epoch - one.epoch);
}

/** Reads the configuration of the proxy with the highest epoch. It is `null` if that proxy reports none. */
function readReportedConfig({ name, reports }: Claim): Outcome<ClusterConfig | null, string> {
  const [newest] = listNewestFirst(name, reports);
  if (newest === undefined || newest.config === null) return ok(null);
  const parsed = parseConfigFields(newest.config);
  // The pause flag is sent to proxies with the configuration but is not stored in it.
  if (parsed.ok) return ok({ ...parsed.value.config, isMigrationPaused: false });
  const reason = describeNewerData(`the settings of cluster ${name}`, parsed.message);
  return err(parsed.code, `upgrade this broker: ${reason}`);
}

/** Returns the users of the member with the highest epoch among those that have any, or the broker's if they are newer. */
function findNewestUsers(
  state: StoreState,
  { name, reports }: Claim,
  members: readonly NodeAddress[],
): DocumentUsers {
  const before = state.clusters.get(name);
  const [newest] = reports
    .filter(({ proxy }) => members.includes(proxy))
    .flatMap(({ metadata }) =>
      metadata?.cluster === name && metadata.users !== undefined ? [metadata] : [],
    )
    .toSorted(
      (one, other) =>
        other.epoch - one.epoch ||
        Number(one.users === 'redacted') - Number(other.users === 'redacted'),
    );
  return newest !== undefined && newest.epoch >= (before?.epoch ?? 0)
    ? newest.users
    : before?.users;
}

function withUsers(
  { users: _users, ...cluster }: StoredCluster,
  users: DocumentUsers,
): StoredCluster {
  const isUnset = users === undefined || (users !== 'redacted' && users.version === 0);
  return isUnset ? cluster : { ...cluster, users };
}

function withReportedRoles(state: StoreState, { name, shards }: Claim): StoredCluster | null {
  const before = state.clusters.get(name);
  return before === undefined ? null : applyReportedRoles(before, shards);
}

function replaceCluster(
  state: StoreState,
  name: ClusterName,
  cluster: StoredCluster | null,
): StoreState {
  if (cluster === null) return withoutCluster(state, name);
  const left = [...state.proxies.values()]
    .filter((proxy) => proxy.cluster === name)
    .map(({ proxyAddress }) => proxyAddress);
  const freed = withAssignment(state, [...left, ...cluster.proxies], name);
  return withCluster(withMembership(freed, cluster.proxies, name), name, cluster);
}

/** Assigns each spare that has newer metadata to the cluster that it serves. */
function adoptAssignments(state: StoreState, reports: readonly RoleReport[]): StoreState {
  let next = state;
  for (const { proxy, metadata } of reports) {
    if (metadata?.assignedTo === undefined || metadata.epoch <= state.globalEpoch) continue;
    if (state.proxies.get(proxy)?.cluster === null)
      next = withAssignment(next, [proxy], metadata.assignedTo);
  }
  return next;
}

/**
 * Clears the failed mark of members that responded or are new to their cluster. Unreachable proxies that are no
 * longer members are marked as failed, because they were probably failed over.
 */
function updateFailedMarks(
  before: StoreState,
  after: StoreState,
  reports: readonly RoleReport[],
): StoreState {
  const failed = new Set(after.failedProxies);
  for (const { proxy, metadata } of reports) {
    const was = before.proxies.get(proxy)?.cluster ?? null;
    const is = after.proxies.get(proxy)?.cluster ?? null;
    if (is !== null && (metadata !== null || was !== is)) failed.delete(proxy);
    else if (is === null && was !== null && metadata === null) failed.add(proxy);
  }
  return { ...after, failedProxies: failed };
}

/** A managed master may be serving solo although the stale state has no record of its shard. */
function trackManagedShards(state: StoreState, reports: readonly RoleReport[]): StoreState {
  const managed = new Set(
    reports
      .filter(({ metadata }) => metadata?.servers.some(({ isManaged }) => isManaged))
      .map(({ proxy }) => proxy),
  );
  // The version is set when the epochs are raised.
  const clusters = [...state.clusters].map(([name, cluster]) => {
    const reset = cluster.shards
      .filter(({ servers }) => servers.some(({ proxy }) => managed.has(proxy)))
      .map((shard) => ({ ...shard, ...createOutOfSync(EPOCH_ZERO) }));
    return [name, withShards(cluster, reset)] as const;
  });
  return { ...state, clusters: new Map(clusters) };
}

/** Clears the recovery flag of all proxies, since no lost cluster remains to be recovered. */
function clearRecoveryFlags(state: StoreState): StoreState {
  const open = [...state.proxies].filter(([, { needsRecovery }]) => needsRecovery);
  if (open.length === 0) return state;
  const closed = open.map(
    ([address, proxy]) => [address, { ...proxy, needsRecovery: false }] as const,
  );
  return { ...state, proxies: new Map([...state.proxies, ...closed]) };
}

function hasMetadata(reports: readonly RoleReport[], address: NodeAddress): boolean {
  const metadata: ReportedRoles | null =
    reports.find(({ proxy }) => proxy === address)?.metadata ?? null;
  return metadata !== null && metadata.epoch > EPOCH_ZERO;
}

function highestEpoch(reports: readonly RoleReport[]): Epoch {
  let highest = EPOCH_ZERO;
  for (const { metadata } of reports)
    if (metadata !== null && metadata.epoch > highest) highest = metadata.epoch;
  return highest;
}

function rejectWithConflicts(state: StoreState, differences: readonly string[]): StoreStep {
  const message = `the proxies have newer metadata that conflicts with the broker's: ${differences.join('; ')}`;
  const outcome = { ok: false, code: 'ROLES_DIFFER', message, differences } as const;
  return { state, events: [], outcome };
}
