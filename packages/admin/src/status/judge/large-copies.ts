// A command across shards copies its keys to one of them, and other clients of those shards wait meanwhile.
import type { ClusterName, CopiedKey } from '@undermoon/cluster-meta';
import { formatBytes, nameSome } from '@undermoon/runtime';

import { createFinding, type Finding } from '../problem.ts';
import type { ProxyStatus } from '../snapshot.ts';

/** A proxy's report names no key, because any token may read it. */
export function findLargeCopies(proxies: readonly ProxyStatus[], cluster: ClusterName): Finding[] {
  const sizes = proxies.map(({ report }) =>
    report?.cluster === cluster ? (report.transactions?.costlyCopyBytes ?? 0) : 0,
  );
  const bytes = Math.max(0, ...sizes);
  if (bytes === 0) return [];
  const message = `commands in cluster ${cluster} keep needing copies of up to ${formatBytes(bytes)} from other shards, which delays other clients`;
  return [createFinding('LARGE_COPIES', 'warning', cluster, { cluster, message })];
}

/** Returns one finding for each rule that would end some of these copies, and one for the others. */
export function describeCopiedKeys(copies: readonly CopiedKey[], cluster: ClusterName): Finding[] {
  const sorted = copies.toSorted((a, b) => b.bytes - a.bytes);
  return Array.from(
    Map.groupBy(sorted, ({ prefix }) => prefix),
    ([prefix, own]) => {
      const [{ bytes, isRefused } = { bytes: 0, isRefused: false }] = own;
      const keys = nameSome([...new Set(own.map(({ key }) => `"${key}"`))]);
      const size = `${keys} (${formatBytes(bytes)})`;
      const message = isRefused
        ? `commands in cluster ${cluster} are refused, because they would copy ${size} between shards`
        : `commands in cluster ${cluster} keep copying ${size} between shards, which delays other clients`;
      return createFinding('LARGE_COPIES', 'warning', cluster, { cluster, message, prefix });
    },
  );
}
