import { z } from 'zod';
import { brokerAddressSchema } from './broker-address.ts';
import { toWire, wireObject } from './wire-names.ts';

/** A running broker. */
export interface RunningBroker {
  /** Its `advertise_address`, or its listen address if that is not set. */
  readonly address: string;
  /** It applies all changes. A broker that does not share its storage is always the leader. */
  readonly isLeader: boolean;
}

/** Response of `GET /brokers`. */
export interface BrokersPayload {
  /** Sorted by address, or `null` if the storage (HTTP or Kubernetes) does not track the brokers that share it, or if a mounted broker has no advertised address. */
  readonly brokers: readonly RunningBroker[] | null;
}

/** Parses `{"brokers": [{"address": "10.0.0.1:7799", "is_leader": true}]}`. */
export const brokersSchema: z.ZodType<BrokersPayload> = z.object({
  brokers: z.array(wireObject({ address: brokerAddressSchema, is_leader: z.boolean() })).nullable(),
});

/** Converts a `BrokersPayload` to its JSON form. */
export function brokersToJson({ brokers }: BrokersPayload): unknown {
  return { brokers: brokers?.map(toWire) ?? null };
}

/** Parses the response of `GET /certificate`. `expires_at` is in Unix seconds, or `null` without TLS. */
export const certificateSchema: z.ZodType<{ readonly expiresAt: number | null }> = wireObject({
  expires_at: z.int().nullable(),
});
