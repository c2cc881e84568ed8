import type { ServiceFailure } from '@undermoon/broker-api/client';
import { getAddressHost, type ClusterName } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

import type { Instructions } from './installation.ts';
import { getProblemKind, type CheckName } from './problem-codes.ts';
import { createProblem, nameFirst, sortBySeverity, type Problem } from './problem.ts';
import { explainRejection, type Rejection } from './rejections.ts';
import { BROKER_VANTAGE } from './service-tracker.ts';
import type { Service, ShardService } from './service.ts';
import { nameShards } from './shards.ts';
import type { ProxyStatus } from './snapshot.ts';
import type { ShardView } from './view.ts';

const ACCESS_NAMES = { all: 'reads and writes', reads: 'reads', writes: 'writes' };
/** Problems of the other checks, such as a poor placement, make no command fail. */
const CAUSE_CHECKS: readonly CheckName[] = ['health', 'memory', 'persistence', 'limits'];
const CAUSES_NAMED_MAX = 2;

/** Reports what fails, with the problems among `others` that can explain it. */
export function findServiceProblems(
  { service, proxies = [] }: { service?: Service | undefined; proxies?: readonly ProxyStatus[] },
  others: readonly Problem[],
  how: Instructions,
): Problem[] {
  const problems = (service?.clusters ?? []).flatMap(({ cluster, failures }) => {
    const groups = groupBy(
      failures,
      ({ access, address, error }) => `${access} ${address} ${error}`,
    );
    return [...groups.values()].map((group) => {
      const rejection = findRejection(cluster, group, proxies);
      const causes = findCauses(cluster, group, proxies, others).filter(
        ({ code }) => code === (rejection?.code ?? code),
      );
      return describeFailure(cluster, group, causes, rejection, how);
    });
  });
  return service?.blindness ? [...problems, describeBlindness(service.blindness)] : problems;
}

/** Says what clients cannot do, as in `writes fail in shards 1, 2`. Returns `null` if no shard is known to fail. */
export function formatOutage({
  shards,
}: {
  readonly shards: readonly Pick<ShardView, 'id' | 'service'>[];
}): string | null {
  const failing = shards.filter(({ service }) => service.failures.length > 0);
  const groups = groupBy(failing, ({ service }) => describeAccess(service).join());
  const texts = [...groups.values()].map((group) => {
    const [what, where] = describeAccess(group[0].service);
    return `${what} fail in ${nameShards(group)}${where}`;
  });
  return texts.join('; ') || null;
}

/** Names the ports if only those fail, because other clients are then unaffected. */
function describeAccess({ reads, writes, failures }: ShardService): [what: string, where: string] {
  const access = reads === writes ? 'all' : reads === 'failing' ? 'reads' : 'writes';
  const isPartial = failures.every(({ port }) => port === 'standalone' || port === 'replica');
  const ports = [...new Set(failures.map(({ port }) => port))].join(' and ');
  const addresses = [...groupBy(failures, ({ address }) => address).values()].map(([each]) => each);
  const where = isPartial ? `, but only at the ${ports} port ${nameFirst(addresses)}` : '';
  return [ACCESS_NAMES[access], where];
}

function findRejection(
  cluster: ClusterName,
  failures: readonly [ServiceFailure, ...ServiceFailure[]],
  proxies: readonly ProxyStatus[],
): Rejection | null {
  const [{ error, isPortDown }] = failures;
  if (isPortDown) return null;
  const masters = proxies
    .flatMap((proxy) => (proxy.cluster === cluster ? proxy.nodes : []))
    .filter(
      ({ role, shard }) => role === 'master' && failures.some((each) => each.shard === shard),
    );
  const name = masters.length === 0 ? "the shard's master" : `Redis master ${nameFirst(masters)}`;
  return explainRejection(error, name);
}

function findCauses(
  cluster: ClusterName,
  failures: readonly [ServiceFailure, ...ServiceFailure[]],
  proxies: readonly ProxyStatus[],
  others: readonly Problem[],
): Problem[] {
  const [{ port, address, error, isPortDown }] = failures;
  // The state of a shard's servers does not explain why a port cannot be used.
  const ids = new Set(isPortDown ? [] : failures.map(({ shard }) => shard));
  const subjects = new Set<string>([address]);
  for (const proxy of proxies.filter((each) => each.cluster === cluster)) {
    const servers = proxy.nodes.filter(({ shard }) => ids.has(shard ?? -1));
    // The standalone address is in the report, which a proxy that accepts no connections cannot send.
    const hasPort =
      proxy.replicaAddress === address ||
      (proxy.report === undefined && port === 'standalone'
        ? getAddressHost(proxy.address) === getAddressHost(address)
        : proxy.report?.standaloneAddress === address);
    if (hasPort || servers.length > 0) subjects.add(proxy.address);
    for (const server of servers) subjects.add(server.address);
  }
  // A master that has lost its lease needs the broker and a coordinator to serve again.
  const related = others.filter(
    (each) =>
      each.severity !== 'info' &&
      CAUSE_CHECKS.includes(getProblemKind(each.code).check) &&
      (subjects.has(each.subject) ||
        (each.cluster === null &&
          each.severity === 'critical' &&
          error.includes('cannot confirm')) ||
        (each.cluster === cluster && each.shards?.some((id) => ids.has(id)) === true)),
  );
  // Next to a critical problem, a warning is a consequence or a coincidence.
  const [worst] = sortBySeverity(related);
  return related.filter(({ severity }) => severity === worst?.severity);
}

function describeFailure(
  cluster: ClusterName,
  failures: readonly [ServiceFailure, ...ServiceFailure[]],
  causes: readonly Problem[],
  rejection: Rejection | null,
  how: Instructions,
): Problem {
  const [{ access, port, address, error, seenBy, isPortDown }] = failures;
  const shards = [...new Set(failures.map(({ shard }) => shard))].toSorted((a, b) => a - b);
  const since = new Date(Math.min(...failures.map((each) => each.since))).toISOString();
  const where = port === null ? `proxy ${address}` : `the ${port} port ${address}`;
  const what = `${ACCESS_NAMES[access]} fail in ${nameShards(shards.map((id) => ({ id })))} of cluster ${cluster} at ${where}: ${error.replace(/\.$/, '')}`;
  // A token that is limited to this cluster sees the text, and a problem of the installation can name other clusters.
  const named = causes
    .slice(0, CAUSES_NAMED_MAX)
    .map((each) =>
      each.cluster === cluster ? each.message : `a problem of the installation (${each.code})`,
    );
  const cause = named.join('; ') || rejection?.cause;
  const why = cause === undefined ? 'The cause is unknown' : `Likely cause: ${cause}`;
  const log = `its log${how.log('proxy', address)}`;
  const search = isPortDown
    ? `Check the firewall and the network for ${address}, the proxy's clients_max and open file limit, and ${log}`
    : `Check the shard's Redis servers${error.startsWith('no reply') ? ' for a slow command or a CLIENT PAUSE,' : ''} and the network between its hosts. For the proxy, check ${log}. docs/operations/troubleshooting.md explains the error`;
  const problem = createProblem('SHARD_UNAVAILABLE', 'critical', cluster, {
    cluster,
    message: `${what} (seen by ${seenBy} since ${since.slice(11, 19)} UTC). ${why}`,
    fix:
      causes[0] && (causes[0].severity === 'critical' || causes[0].cluster !== cluster)
        ? 'Follow the fix of its cause'
        : (causes[0]?.fix ?? rejection?.fix ?? search),
    shards,
    access,
    ...((isPortDown || rejection !== null) && { hosts: [address] }),
  });
  return { ...problem, failures, causes: [...new Set(causes.map(({ code }) => code))] };
}

function describeBlindness({
  vantage,
  error,
  usesBroker,
}: NonNullable<Service['blindness']>): Problem {
  const subject = vantage === BROKER_VANTAGE ? 'broker' : 'client';
  const result = usesBroker
    ? 'reads and writes are shown as the broker sees them'
    : 'it does not know whether clients can read and write';
  return createProblem('CLIENT_PORTS_UNREACHABLE', usesBroker ? 'info' : 'warning', subject, {
    message: `${vantage} cannot use the cluster port of any proxy (${error}), so ${result}`,
    fix: `Open the proxies' cluster ports to ${vantage}, or run "undermoon status" where the clients are`,
  });
}
