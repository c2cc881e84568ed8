import type { ServiceFailure } from '@undermoon/broker-api/client';
import { getAddressHost, type ClusterName } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import { getProblemKind, type CheckName } from '../problem-codes.ts';
import { createFinding, nameFirst, sortBySeverity, type Finding } from '../problem.ts';
import { explainRejection, type Rejection } from './rejections.ts';
import { BROKER_VANTAGE } from './service-tracker.ts';
import type { Service } from './service.ts';
import { ACCESS_NAMES, nameShards } from '../describe/shard-texts.ts';
import type { ProxyStatus } from '../snapshot.ts';

/** The checks whose problems can make commands fail. Those of the others, such as a poor placement, cannot. */
const CAUSE_CHECKS: readonly CheckName[] = ['health', 'memory', 'persistence', 'limits'];
const CAUSES_NAMED_MAX = 2;

/** Reports what fails, with the problems among `others` that can explain it. */
export function findServiceProblems(
  { service, proxies = [] }: { service?: Service | undefined; proxies?: readonly ProxyStatus[] },
  others: readonly Finding[],
): Finding[] {
  const candidates = others.filter(
    ({ severity, code }) =>
      severity !== 'info' && CAUSE_CHECKS.includes(getProblemKind(code).check),
  );
  const problems = (service?.clusters ?? []).flatMap(({ cluster, failures }) => {
    if (failures.length === 0) return [];
    const members = proxies.filter((proxy) => proxy.cluster === cluster);
    const masters = members.flatMap(({ nodes }) => nodes).filter(({ role }) => role === 'master');
    const groups = groupBy(
      failures,
      ({ access, address, error }) => `${access} ${address} ${error}`,
    );
    return [...groups.values()].map((group) => {
      const rejection = findRejection(group, masters);
      const causes = findCauses(cluster, group, members, candidates).filter(
        ({ code }) => code === (rejection?.code ?? code),
      );
      return describeFailure(cluster, group, causes, rejection);
    });
  });
  return service?.blindness ? [...problems, describeBlindness(service.blindness)] : problems;
}

function findRejection(
  failures: readonly [ServiceFailure, ...ServiceFailure[]],
  masters: ProxyStatus['nodes'],
): Rejection | null {
  const [{ error, isPortDown }] = failures;
  if (isPortDown) return null;
  const failing = masters.filter(({ shard }) => failures.some((each) => each.shard === shard));
  const name = failing.length === 0 ? "the shard's master" : `Redis master ${nameFirst(failing)}`;
  return explainRejection(error, name);
}

function findCauses(
  cluster: ClusterName,
  failures: readonly [ServiceFailure, ...ServiceFailure[]],
  members: readonly ProxyStatus[],
  candidates: readonly Finding[],
): Finding[] {
  const [{ port, address, error, isPortDown }] = failures;
  // The state of a shard's servers does not explain why a port cannot be used.
  const ids = new Set(isPortDown ? [] : failures.map(({ shard }) => shard));
  const subjects = new Set<string>([address]);
  for (const proxy of members) {
    const servers = proxy.nodes.filter(({ shard }) => ids.has(shard ?? -1));
    // Without a report, a proxy's standalone address is unknown, so any standalone port on its host counts as its own.
    const hasPort =
      proxy.replicaAddress === address ||
      (proxy.report === undefined && port === 'standalone'
        ? getAddressHost(proxy.address) === getAddressHost(address)
        : proxy.report?.standaloneAddress === address);
    if (hasPort || servers.length > 0) subjects.add(proxy.address);
    for (const server of servers) subjects.add(server.address);
  }
  // A cause concerns the failing servers or shards. If a master has no lease ("cannot confirm"), a problem of the control plane counts too.
  const related = candidates.filter(
    (each) =>
      subjects.has(each.subject) ||
      (each.cluster === null && each.severity === 'critical' && error.includes('cannot confirm')) ||
      (each.cluster === cluster && each.shards?.some((id) => ids.has(id)) === true),
  );
  // Next to a critical problem, a warning is a consequence or a coincidence.
  const [worst] = sortBySeverity(related);
  return related.filter(({ severity }) => severity === worst?.severity);
}

function describeFailure(
  cluster: ClusterName,
  failures: readonly [ServiceFailure, ...ServiceFailure[]],
  causes: readonly Finding[],
  rejection: Rejection | null,
): Finding {
  const [{ access, port, address, error, seenBy, isPortDown }] = failures;
  const shards = [...new Set(failures.map(({ shard }) => shard))].toSorted((a, b) => a - b);
  const since = new Date(Math.min(...failures.map((each) => each.since))).toISOString();
  const where = port === null ? `proxy ${address}` : `the ${port} port ${address}`;
  const what = `${ACCESS_NAMES[access]} fail in ${nameShards(shards.map((id) => ({ id })))} of cluster ${cluster} at ${where}: ${error.replace(/\.$/, '')}`;
  // A problem of the installation is named only by its code, because its text could reveal other clusters to a limited token.
  const named = causes
    .slice(0, CAUSES_NAMED_MAX)
    .map((each) =>
      each.cluster === cluster ? each.message : `a problem of the installation (${each.code})`,
    );
  const cause = named.join('; ') || rejection?.cause;
  const why = cause === undefined ? 'The cause is unknown' : `Likely cause: ${cause}`;
  const [first] = causes;
  const hasListedCause =
    first !== undefined && (first.severity === 'critical' || first.cluster !== cluster);
  const problem = createFinding('SHARD_UNAVAILABLE', 'critical', cluster, {
    cluster,
    message: `${what} (seen by ${seenBy} since ${since.slice(11, 19)} UTC). ${why}`,
    address,
    isPortDown,
    isTimeout: error.startsWith('no reply'),
    hasListedCause,
    rejection: rejection?.code,
    shards,
    access,
    ...((isPortDown || rejection !== null) && { hosts: [address] }),
  });
  // A cause that is only a warning is listed far below, so its fix is repeated here.
  const { getFix } = hasListedCause ? problem : (first ?? problem);
  return { ...problem, getFix, failures, causes: [...new Set(causes.map(({ code }) => code))] };
}

function describeBlindness({
  vantage,
  error,
  usesBroker,
}: NonNullable<Service['blindness']>): Finding {
  const subject = vantage === BROKER_VANTAGE ? 'broker' : 'client';
  const result = usesBroker
    ? 'reads and writes are shown as the broker sees them'
    : 'it does not know whether clients can read and write';
  return createFinding('CLIENT_PORTS_UNREACHABLE', usesBroker ? 'info' : 'warning', subject, {
    message: `${vantage} cannot use the cluster port of any proxy (${error}), so ${result}`,
    vantage,
  });
}
