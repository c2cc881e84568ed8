// What clients experience. The proxies keep the last seconds, so one snapshot shows the same as a running monitor.
import { RECENT_SECONDS, type ClusterName, type RecentCount } from '@undermoon/cluster-meta';
import { getOrCreate, nameSome } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import { sum } from '../collect/rates.ts';
import type { Symptom } from './service.ts';
import { listShards } from './shards.ts';
import type { ProxyStatus } from '../snapshot.ts';
import type { ErrorRate } from '../view.ts';
import type { CommonError } from '../describe/fix-details.ts';
import { findLargeCopies } from './large-copies.ts';
import { findStuckTransactions } from './stuck-transactions.ts';
import { findWaitingClients } from './waiting-clients.ts';

/** A second is bad if this share of the commands of the cluster or of a shard failed, or was slow. */
const BAD_SHARE = 0.05;
const CRITICAL_SHARE = 0.25;
/** A problem needs this many bad seconds in the window, one of them among the `CURRENT_SECONDS` newest. */
const BAD_SECONDS_MIN = 5;
const CURRENT_SECONDS = 3;
/** Fewer commands in the window are no problem, whatever their share. */
const COUNTS_MIN = { errors: 20, slow: 10 };
/** The errors that clients cause. The others are symptoms of a server's condition. */
const CLIENT_ERROR = /^(?:NO(?!REPLICAS)|WRONG|BUSY.|CROSSSLOT|EXECABORT|ERR|OTHER)/;
const WRITE_ERROR = /^(?:OOM|MISCONF|NOREPLICAS)$/;
const AGES = Array.from({ length: RECENT_SECONDS }, (_, age) => age);

type Row = RecentCount & { readonly shards: readonly number[] };

/** Lists the errors that the clients of a cluster's proxies got in the last seconds, the most frequent first. */
export function listErrorRates(proxies: readonly ProxyStatus[]): ErrorRate[] {
  const errors = listRows(proxies).filter(isError);
  return rank(errors, ({ type }) => [type]).map((type) => {
    const rows = errors.filter((row) => row.type === type);
    const perSecond = count(rows) / RECENT_SECONDS;
    return { type, perSecond, sampleCommand: findSample(rows), ...findAffected(rows) };
  });
}

/** @param hasOutage Another problem already explains why servers fail or do not reply. */
export function findTrafficProblems(
  proxies: readonly ProxyStatus[],
  cluster: ClusterName,
  hasOutage: boolean,
): Finding[] {
  const rows = listRows(proxies);
  const totals = rows.filter(({ type }) => type === 'all');
  // An outage also aborts the transactions whose commands it rejects.
  const isUnexplained = ({ type }: Row): boolean =>
    !hasOutage || (CLIENT_ERROR.test(type) && type !== 'EXECABORT');
  const failed = rows.filter((row) => isError(row) && isUnexplained(row));
  const errors = findExcess(failed, totals, COUNTS_MIN.errors);
  const slow = findExcess(
    rows.filter(({ type }) => type === 'slow'),
    totals,
    COUNTS_MIN.slow,
  );
  const problems = hasOutage ? [] : findWaitingClients(proxies, cluster);
  problems.push(...findStuckTransactions(proxies, cluster), ...findLargeCopies(proxies, cluster));
  if (errors !== null) {
    const types = rank(errors.rows, ({ type }) => [type]);
    const commonest = errors.rows.filter(({ type }) => type === types[0]);
    const sample = findSample(commonest);
    const example = sample === null ? '' : `such as ${sample.toUpperCase()}; `;
    const message = `${errors.text} cluster ${cluster} fail with ${nameSome(types) || 'unknown'} (${example}${describeAffected(errors.rows)})`;
    const details = { cluster, message, ...toCommonError(commonest) };
    const severity = errors.share >= CRITICAL_SHARE ? 'critical' : 'warning';
    problems.push(createFinding('ERROR_RATE_HIGH', severity, cluster, details));
  }
  if (slow !== null && !hasOutage) {
    const message = `${slow.text} cluster ${cluster} take more than 100 ms (${describeAffected(slow.rows)})`;
    problems.push(createFinding('LATENCY_HIGH', 'warning', cluster, { cluster, message }));
  }
  return problems;
}

/**
 * Finds the shards for which a quarter of the commands keep failing through no fault of the clients.
 * @param known What probes have found. It explains the errors of those shards, and those that name no server.
 */
export function findClientFailures(
  proxies: readonly ProxyStatus[],
  known: readonly Symptom[],
): Symptom[] {
  const rows = listRows(proxies).filter(({ backend }) => backend !== '' || known.length === 0);
  // READONLY is also what a client gets that writes to a replica.
  const failed = rows.filter(
    (row) => isError(row) && !CLIENT_ERROR.test(row.type) && row.type !== 'READONLY',
  );
  if (failed.length === 0) return [];
  const errors = indexByShard(failed);
  const totals = indexByShard(rows.filter(({ type, backend }) => type === 'all' && backend !== ''));
  return listShards(proxies).flatMap(({ id: shard, master }): Symptom[] => {
    const [own = [], all = []] = [errors.get(shard), totals.get(shard)];
    const bad = AGES.filter((age) => count(own, [age]) > CRITICAL_SHARE * count(all, [age]));
    if (!isLasting(bad) || known.some((each) => each.shard === shard)) return [];
    const types = rank(own, ({ type }) => [type]);
    const access = types.every((type) => WRITE_ERROR.test(type)) ? 'writes' : 'all';
    const error = `commands fail with ${nameSome(types) || 'unknown'}`;
    return [{ shard, access, port: null, address: master.proxy, error, isPortDown: false }];
  });
}

function isLasting(badAges: readonly number[]): boolean {
  return badAges.length >= BAD_SECONDS_MIN && Math.min(...badAges) < CURRENT_SECONDS;
}

/** A reply from a proxy rather than a server is attributed to the shards of that proxy's masters. */
function listRows(proxies: readonly ProxyStatus[]): Row[] {
  // This runs for every view, and a healthy cluster has only totals.
  if (!proxies.some(({ report }) => report?.recent?.some(({ type }) => type !== 'all'))) return [];
  const shards = new Map<string, number[]>();
  for (const { address, nodes } of proxies) {
    const masters = nodes.filter(({ role }) => role === 'master');
    shards.set(
      address,
      masters.flatMap(({ shard }) => shard ?? []),
    );
    for (const node of nodes) if (node.shard !== null) shards.set(node.address, [node.shard]);
  }
  return proxies.flatMap(({ address, cluster, report }) => {
    const recent = report?.cluster === cluster ? (report.recent ?? []) : [];
    return recent.map((row) => ({ shards: shards.get(row.backend || address) ?? [], ...row }));
  });
}

/** Checks the whole cluster and then each shard, whose trouble would vanish in the total of a large cluster. */
function findExcess(affected: readonly Row[], totals: readonly Row[], countMin: number) {
  const served = affected.filter(({ backend }) => backend !== '');
  const servedByShard = indexByShard(served);
  const totalsByShard = indexByShard(totals.filter(({ backend }) => backend !== ''));
  for (const shard of [null, ...rank(served, ({ shards }) => shards)]) {
    const rows = shard === null ? affected : (servedByShard.get(shard) ?? []);
    if (count(rows) < countMin) return null;
    // Replies from a proxy with two masters are compared with the commands of both.
    const involved = new Set(rows.flatMap(({ shards }) => shards));
    const all =
      shard === null
        ? totals.filter(({ backend }) => backend === '')
        : [...new Set([...involved].flatMap((each) => totalsByShard.get(each) ?? []))];
    const bad = AGES.filter((age) => count(rows, [age]) > BAD_SHARE * count(all, [age]));
    if (!isLasting(bad)) continue;
    const share = Math.min(1, count(rows, bad) / count(all, bad));
    const scope = shard === null ? 'in' : `for shard ${shard} of`;
    return { rows, share, text: `${Math.round(100 * share)}% of the commands ${scope}` };
  }
  return null;
}

function indexByShard(rows: readonly Row[]): ReadonlyMap<number, readonly Row[]> {
  const index = new Map<number, Row[]>();
  for (const row of rows)
    for (const shard of row.shards) getOrCreate(index, shard, () => []).push(row);
  return index;
}

function toCommonError(rows: readonly Row[]): CommonError {
  const type = rows[0]?.type ?? '';
  const [user = ''] = rank(rows, (row) => [row.user]);
  const commands = rank(rows, (row) => (row.user === user ? [row.command] : []));
  return { type, isClientError: CLIENT_ERROR.test(type), user, commands };
}

function findSample(rows: readonly Row[]): string | null {
  return (
    rank(rows, ({ sample = '' }) => (/^[\w.|-]{1,64}$/.test(sample) ? [sample] : []))[0] ?? null
  );
}

function findAffected(rows: readonly Row[]): Pick<ErrorRate, 'users' | 'shards'> {
  const users = rank(rows, ({ user }) => (user === '' ? [] : [user.replaceAll(/[^!#-~]/g, '?')]));
  return { users, shards: rank(rows, ({ shards }) => shards) };
}

function describeAffected(rows: readonly Row[]): string {
  const { users, shards } = findAffected(rows);
  return `user ${nameSome(users) || 'unknown'}; shard ${nameSome(shards) || 'unknown'}`;
}

/** Returns the distinct keys, starting with the one that has the most commands. */
function rank<Key>(rows: readonly Row[], getKeys: (row: Row) => readonly Key[]): Key[] {
  const totals = new Map<Key, number>();
  for (const row of rows)
    for (const key of getKeys(row)) totals.set(key, (totals.get(key) ?? 0) + sum(row.counts));
  return [...totals].toSorted((a, b) => b[1] - a[1]).map(([key]) => key);
}

/** Adds up the counts of the seconds with these ages, by default all. */
function count(rows: readonly Row[], ages?: readonly number[]): number {
  return sum(rows.map(({ counts }) => sum(ages?.map((age) => counts[age] ?? 0) ?? counts)));
}

function isError({ type, counts }: Row): boolean {
  return type !== 'all' && type !== 'slow' && counts.some(Boolean);
}
