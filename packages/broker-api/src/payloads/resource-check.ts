import type { ClusterName } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { clusterNameSchema } from './primitives.ts';

/**
 * A host whose failure could not currently be tolerated.
 * - `NO_REPLACEMENT`: there may be no free proxy to replace a chunk half on this host.
 * - `LAST_COPY`: the other half is down or on the same host, so data would be lost.
 */
export interface HostRisk {
  readonly host: string;
  readonly reason: 'NO_REPLACEMENT' | 'LAST_COPY';
}

/** Result of the resource check: the hosts whose failure could not currently be tolerated. */
export interface ResourceCheck {
  /** All such hosts, sorted. */
  readonly hostsCannotFail: readonly string[];
  /** The same hosts by cluster, with reasons. Always empty from a 0.6.2 broker. */
  readonly clusters: readonly {
    readonly name: ClusterName;
    readonly hosts: readonly HostRisk[];
  }[];
}

const hostRiskSchema = z.object({
  host: z.string(),
  reason: z.enum(['NO_REPLACEMENT', 'LAST_COPY']),
});

/** Parses `{"hosts_cannot_fail": [...], "clusters": [...]}`. */
export const resourceCheckSchema: z.ZodType<ResourceCheck> = z
  .object({
    hosts_cannot_fail: z.array(z.string()),
    clusters: z
      .array(z.object({ name: clusterNameSchema, hosts: z.array(hostRiskSchema) }))
      .optional(),
  })
  .transform((check) => ({
    hostsCannotFail: check.hosts_cannot_fail,
    clusters: check.clusters ?? [],
  }));

/** Converts a `ResourceCheck` to its JSON form. */
export function resourceCheckToJson(check: ResourceCheck): unknown {
  return { hosts_cannot_fail: check.hostsCannotFail, clusters: check.clusters };
}
