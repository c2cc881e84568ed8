// Each proxy decides whether its commands wait for too long. This finds the server, proxy or link that they wait for.
import type { ClusterName, CommandWait } from '@undermoon/cluster-meta';
import { groupBy, nameSome } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import type { ProxyStatus } from '../snapshot.ts';

/** Returns one finding for each Redis server or proxy that keeps the clients of a cluster waiting. */
export function findWaitingClients(
  proxies: readonly ProxyStatus[],
  cluster: ClusterName,
): Finding[] {
  const waits = proxies.flatMap((from) =>
    (from.report?.cluster === cluster ? (from.report.waits ?? []) : [])
      .filter(({ isProblem }) => isProblem)
      .map((wait) => ({
        ...wait,
        from,
        peer: proxies.find(({ address }) => address === wait.backend),
      })),
  );
  // A proxy that waits itself also delays the commands that others forward to it.
  const delayed = new Set(waits.flatMap(({ from, peer }) => (peer === undefined ? from : [])));
  const causes = waits.filter(({ peer }) => peer === undefined || !delayed.has(peer));
  const bySubject = groupBy(causes, ({ backend, from }) => backend || from.address);
  return Array.from(bySubject, ([subject, own]) => {
    const [{ backend, peer }] = own;
    const waitsFor = backend === '' ? 'routes' : peer === undefined ? 'server' : 'link';
    const place = {
      routes: `in proxy ${subject} for the owner of their slots`,
      server: `for Redis server ${subject}`,
      link: `on the link from proxy ${nameSome(own.map(({ from }) => from.address))} to proxy ${subject}`,
    }[waitsFor];
    const message = `commands wait ${place} (${describeWaits(own)})`;
    return createFinding('CLIENTS_WAITING', 'warning', subject, { cluster, message, waitsFor });
  });
}

function describeWaits(waits: readonly CommandWait[]): string {
  const seconds = Math.round(Math.max(...waits.map(({ longestMs }) => longestMs)) / 1000);
  const count = Math.max(...waits.map(({ stallCount }) => stallCount));
  return count > 1 ? `${count} recent stalls of up to ${seconds} s` : `up to ${seconds} s`;
}
