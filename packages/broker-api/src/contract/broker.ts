import { z } from 'zod';
import { brokerAddressSchema } from '../payloads/broker-address.ts';
import { listOf } from '../payloads/codecs.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { defineRoutes } from './route.ts';

const statusSchema = wireObject({ status: z.enum(['ok', 'ready']) });

const runningBrokerSchema = wireObject({
  /** Its `advertise_address`, or its listen address if that is not set. */
  address: brokerAddressSchema,
  /** It applies all changes. A broker that does not share its storage is always the leader. */
  isLeader: z.boolean(),
});

/** A running broker. */
export interface RunningBroker extends z.output<typeof runningBrokerSchema> {}

const brokerConfigSchema = wireObject({
  replicaAddresses: z.array(brokerAddressSchema).max(64),
});

/** The broker's runtime configuration: the standby brokers that receive its metadata. */
export interface BrokerConfig extends z.output<typeof brokerConfigSchema> {}

/** Routes for operating a broker. */
export const OPERATION_ROUTES = defineRoutes('broker', {
  health: {
    method: 'GET',
    path: '/healthz',
    role: 'public',
    summary: 'Liveness check.',
    response: statusSchema,
  },
  ready: {
    method: 'GET',
    path: '/readyz',
    role: 'public',
    summary:
      'Readiness check: the broker is not shutting down, its storage works, and a leader exists.',
    response: statusSchema,
    codes: ['NOT_READY', 'SHUTTING_DOWN'],
  },
  version: {
    method: 'GET',
    path: '/api/v3/version',
    role: 'read',
    scope: 'filtered',
    summary: 'Returns the undermoon version whose HTTP API the broker implements.',
    textType: 'text/plain',
  },
  brokers: {
    method: 'GET',
    path: '/api/v3/brokers',
    role: 'read',
    scope: 'filtered',
    summary:
      'Lists the running brokers that share this metadata, or null if the storage does not track them.',
    response: wireObject({
      /**
       * Sorted by address, or `null` if the storage (HTTP or Kubernetes) does not track the brokers that share it, or if a
       * mounted broker has no advertised address.
       */
      brokers: listOf<RunningBroker>(runningBrokerSchema).nullable(),
    }),
  },
  certificate: {
    method: 'GET',
    path: '/api/v3/certificate',
    role: 'read',
    scope: 'filtered',
    summary: "Returns when this broker's TLS certificate or one of its CAs expires.",
    response: wireObject({
      /** Unix seconds, or `null` without TLS. */
      expiresAt: z.int().nullable(),
    }),
  },
  metrics: {
    method: 'GET',
    path: '/metrics',
    role: 'read',
    summary: 'Returns metrics in the Prometheus text format.',
    textType: 'text/plain',
  },
  openApi: {
    method: 'GET',
    path: '/api/v3/openapi.json',
    role: 'public',
    summary: 'Returns this OpenAPI document.',
    response: z.record(z.string(), z.unknown()),
    hasEtag: true,
  },
  config: {
    method: 'GET',
    path: '/api/v3/config',
    role: 'read',
    summary: 'Returns the runtime configuration.',
    response: brokerConfigSchema,
  },
  setConfig: {
    method: 'PUT',
    path: '/api/v3/config',
    role: 'admin',
    summary: 'Replaces the list of standby brokers until the next restart.',
    body: brokerConfigSchema,
    isMutation: false,
  },
});
