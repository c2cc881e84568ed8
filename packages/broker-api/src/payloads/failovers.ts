import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { z } from 'zod';
import { clusterNameSchema, countSchema, nodeAddressSchema } from './primitives.ts';
import { toWire } from './wire-names.ts';

/**
 * Reasons why a replica cannot be promoted:
 * - `PARTNER_DOWN`: the replica's proxy is unreachable.
 * - `REPLICA_DOWN`: that proxy cannot reach the replica.
 * - `COPY_UNKNOWN`: the replica has not been seen in sync with this master.
 * - `COPY_OLD`: the replica was last in sync too long before the master failed.
 *
 * Reasons why a proxy without masters is not replaced, which `GET /failovers` does not list:
 * - `DRAINED`: the proxy was drained for maintenance.
 * - `ONLY_COPY`: a master on its partner is down, and this proxy has the only copy of that data.
 */
export const BLOCKED_REASONS = [
  'PARTNER_DOWN',
  'REPLICA_DOWN',
  'COPY_UNKNOWN',
  'COPY_OLD',
  'DRAINED',
  'ONLY_COPY',
] as const;

/** A reason code for a blocked failover. */
export type BlockedReasonCode = (typeof BLOCKED_REASONS)[number];

/** The reason a failover is blocked. */
export interface BlockedReason {
  readonly reason: BlockedReasonCode;
  /** Human-readable explanation, including the data that a forced failover would lose. */
  readonly message: string;
  /** Time at which the failover was first blocked, in Unix seconds. */
  readonly since: number;
}

/** A proxy that is down but keeps its slots, because no replica is known to be in sync. */
export interface BlockedFailover extends BlockedReason {
  readonly address: NodeAddress;
  readonly cluster: ClusterName;
  /** The proxy that would take over. */
  readonly survivor: NodeAddress;
}

const FAILURE_KINDS = ['proxies', 'masters'] as const;

/** So many targets appear to be down at once that the observer is more likely at fault. */
export interface MassFailure {
  /** `proxies` counts unreachable proxies; `masters` counts proxies that cannot reach their local masters. */
  readonly what: (typeof FAILURE_KINDS)[number];
  readonly failing: number;
  readonly targets: number;
}

/** A coordinator that has suspended failure reports and failovers because of a mass failure. */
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
  reason: z.enum(BLOCKED_REASONS),
  message: z.string(),
  since: countSchema.meta({ description: 'Unix seconds.' }),
};

export const blockedReasonSchema: z.ZodType<BlockedReason> = z.object(reasonShape);

const suspendedReporterSchema: z.ZodType<SuspendedReporter> = z.object({
  reporter: z.string().meta({ description: 'The coordinator.' }),
  what: z.enum(FAILURE_KINDS),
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

export function blockedReasonToJson({ reason, message, since }: BlockedReason): unknown {
  return { reason, message, since };
}

/** Converts a `FailoversPayload` to its JSON form. */
export const failoversToJson: (payload: FailoversPayload) => unknown = toWire;

/** Formats a mass failure as the value of `MASS_FAILURE_HEADER`. */
export function formatMassFailure({ what, failing, targets }: MassFailure): string {
  return `${what} ${failing}/${targets}`;
}

/** Parses the value of the mass failure header. Returns `null` if it is malformed. */
export function parseMassFailure(header: string): MassFailure | null {
  const [, name, failing, targets] = /^(\w+) (\d{1,9})\/(\d{1,9})$/.exec(header) ?? [];
  const what = FAILURE_KINDS.find((kind) => kind === name);
  return what === undefined ? null : { what, failing: Number(failing), targets: Number(targets) };
}

/** Parses the response of `POST /shards/sync`: the clusters that changed. */
export const syncResultSchema: z.ZodType<{ readonly clusters: readonly ClusterName[] }> = z.object({
  clusters: z.array(clusterNameSchema),
});
