import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { clusterNameSchema, countSchema, nodeAddressSchema } from './primitives.ts';
import { toWire } from './wire-names.ts';

/**
 * Reasons why a replica is not promoted:
 * - `PARTNER_DOWN`: the replica's proxy is unreachable or has not received its roles yet.
 * - `REPLICA_DOWN`: that proxy cannot reach the replica, or the replica is loading its data set.
 * - `REPLICA_OUT_OF_SYNC`: the master may have acknowledged writes without the replica.
 * - `REPLICA_RESTARTED`: the replica is no longer the process that was recorded as in sync.
 *
 * Reasons why a proxy without masters is not replaced, which `GET /failovers` does not list:
 * - `DRAINED`: the proxy was drained for maintenance.
 * - `ONLY_COPY`: a master on its partner is not known to be up, so this proxy may have the only copy of that data.
 */
export const BLOCKED_REASONS = [
  'PARTNER_DOWN',
  'REPLICA_DOWN',
  'REPLICA_OUT_OF_SYNC',
  'REPLICA_RESTARTED',
  'DRAINED',
  'ONLY_COPY',
] as const;

/** A reason code for a blocked failover. */
export type BlockedReasonCode = (typeof BLOCKED_REASONS)[number];

/** The explanation of why the replica of one shard was not promoted. */
export interface BlockedReason {
  /** The Redis master that is down. */
  readonly node: NodeAddress;
  readonly reason: BlockedReasonCode;
  /** The reason in words. */
  readonly message: string;
  /** What a forced failover would lose, as a noun phrase such as "the writes acknowledged since …". */
  readonly loss: string;
  /** The CLI command that forces the failover. Shards of a proxy that is down as a whole have the same one. */
  readonly command: string;
  /** Time at which the failover was first blocked, in Unix seconds. It stays the same if the reason changes. */
  readonly since: number;
}

/** A shard whose master is down but keeps its slots. */
export interface BlockedFailover extends BlockedReason {
  /** The master's proxy. */
  readonly address: NodeAddress;
  readonly cluster: ClusterName;
  /** The replica's proxy, which would take over. */
  readonly survivor: NodeAddress;
}

/** The query parameters of the failover route. */
export interface FailoverQuery {
  readonly isForced: boolean;
  readonly node: NodeAddress | null;
}

/** The counts that keep a coordinator's circuit breaker open: `failing` of `targets` proxies are unreachable. */
export interface MassFailure {
  readonly failing: number;
  readonly targets: number;
}

/** A coordinator whose circuit breaker is open. It fails over only proxies whose partner it can reach. */
export interface SuspendedReporter extends MassFailure {
  readonly reporter: string;
}

/** Response of `GET /failovers`. */
export interface FailoversPayload {
  readonly blocked: readonly BlockedFailover[];
  readonly massFailures: readonly SuspendedReporter[];
  /** Conflicts between the broker and proxies with newer metadata. Mutations are rejected until they are resolved. */
  readonly differences: readonly string[];
}

const reasonShape = {
  node: nodeAddressSchema,
  reason: z.enum(BLOCKED_REASONS),
  message: z.string(),
  loss: z.string().meta({ description: 'What a forced failover would lose.' }),
  command: z.string().meta({ description: 'The CLI command that forces the failover.' }),
  since: countSchema.meta({ description: 'Unix seconds.' }),
};

export const blockedReasonSchema: z.ZodType<BlockedReason> = z.object(reasonShape);

/** Parses the `force` and `node` query parameters of the failover route. */
export const failoverQuerySchema: z.ZodType<FailoverQuery> = z
  .object({
    force: z.enum(['true', '1', 'false', '0']).optional(),
    node: nodeAddressSchema.optional(),
  })
  .transform(({ force, node }) => ({
    isForced: force === 'true' || force === '1',
    node: node ?? null,
  }));

const suspendedReporterSchema: z.ZodType<SuspendedReporter> = z.object({
  reporter: z.string().meta({ description: 'The coordinator.' }),
  failing: countSchema,
  targets: countSchema,
});

/** Parses the response of `GET /failovers`. Older brokers send only the blocked failovers. */
export const failoversSchema: z.ZodType<FailoversPayload> = z
  .object({
    blocked: z.array(
      z.object({
        address: nodeAddressSchema,
        cluster: clusterNameSchema,
        survivor: nodeAddressSchema,
        ...reasonShape,
      }),
    ),
    mass_failures: z.array(suspendedReporterSchema).optional(),
    differences: z.array(z.string()).optional(),
  })
  .transform(({ blocked, mass_failures: massFailures = [], differences = [] }) => ({
    blocked,
    massFailures,
    differences,
  }));

/** Converts a `BlockedReason` to JSON with a fixed key order, because dumps are compared as text. */
export function blockedReasonToJson(blocked: BlockedReason): unknown {
  const { node, reason, message, loss, command, since } = blocked;
  return { node, reason, message, loss, command, since };
}

/** Converts a `FailoversPayload` to its JSON form. */
export const failoversToJson: (payload: FailoversPayload) => unknown = toWire;

/** Formats a mass failure as the value of `MASS_FAILURE_HEADER`. */
export function formatMassFailure({ failing, targets }: MassFailure): string {
  return `${failing}/${targets}`;
}

/** Parses the value of the mass failure header. Returns `null` if it is malformed. */
export function parseMassFailure(header: string): MassFailure | null {
  const [, failing, targets] = /^(\d{1,9})\/(\d{1,9})$/.exec(header) ?? [];
  return failing === undefined ? null : { failing: Number(failing), targets: Number(targets) };
}
