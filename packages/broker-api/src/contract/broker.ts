import * as z from 'zod';
import { brokerAddressSchema } from '../payloads/broker-address.ts';
import { listOf, typed } from '../payloads/codecs.ts';
import { flagSchema } from '../payloads/primitives.ts';
import { wireObject } from '../payloads/wire-object.ts';
import { linkFindingsSchema, type LinkFindings } from './links.ts';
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

const controlMemberSchema = wireObject({
  kind: z.enum(['etcd', 'broker', 'coordinator']),
  /** The name of an etcd member, the address of a broker, or the reporter ID of a coordinator. */
  name: z.string(),
  /** For a coordinator, the source address of its requests. */
  host: z.string(),
  /** The `host:port` of an etcd member's client port. */
  address: z.string().optional(),
  /** It becomes false about five seconds after a failure. */
  isUp: z.boolean(),
});

/** A voting etcd member, a broker or a coordinator. */
export interface ControlMember extends z.output<typeof controlMemberSchema> {}

/** Parses and encodes a list of members. */
export const controlMembersSchema = listOf<ControlMember>(controlMemberSchema);

/** The annotation of the metadata ConfigMap in which the operator lists the brokers and coordinators. */
export const MEMBERS_ANNOTATION = 'undermoon.io/members';

/** How the broker connects to etcd. */
export interface EtcdSecurity {
  readonly hasTls: boolean;
  /** True with a password or a client certificate. */
  readonly isAuthenticated: boolean;
}

const etcdSecuritySchema: z.ZodType<EtcdSecurity> = wireObject({
  hasTls: z.boolean(),
  isAuthenticated: z.boolean(),
});

const controlPlaneSchema = wireObject({
  /** Empty with the HTTP storage. With Kubernetes, the pods that should run, whose `host` is their node. */
  members: controlMembersSchema,
  /** The fewest coordinators that can fail over a proxy. */
  failureQuorum: z.int(),
  /** False in ordered mode, where a failed proxy is restarted rather than replaced. */
  usesSpares: z.boolean(),
  /** Whether the broker connects to etcd with TLS, and with a password or a certificate. `null` without etcd. */
  etcd: etcdSecuritySchema.nullable(),
  /** Absent if no link is broken and no clock is wrong, or if the broker has no monitor. */
  links: typed<LinkFindings>(linkFindingsSchema).optional(),
});

/** What automatic failover depends on. */
export interface ControlPlane extends z.output<typeof controlPlaneSchema> {}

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
  release: {
    method: 'GET',
    path: '/api/v3/release',
    role: 'read',
    scope: 'filtered',
    summary: 'Returns the release that this broker runs, such as 0.2.0.',
    response: wireObject({ version: z.string() }),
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
  members: {
    method: 'GET',
    path: '/api/v3/members',
    role: 'read',
    scope: 'filtered',
    summary:
      'Lists the etcd members, brokers and coordinators, including those that are down, and the broken links and wrong clocks. A token that is limited to clusters gets null.',
    query: wireObject({
      /** Has the proxies check their links first, which takes up to three seconds. */
      checkLinks: flagSchema,
    }),
    response: wireObject({
      controlPlane: controlPlaneSchema.nullable(),
      /** The broker's `installation` setting, if it is set. */
      installation: z.string().optional(),
    }),
  },
  forgetMember: {
    method: 'POST',
    path: '/api/v3/members/forget',
    role: 'operate',
    summary: 'Stops listing a broker or coordinator that is down.',
    body: wireObject({ name: z.string().max(255) }),
    response: wireObject({ isForgotten: z.boolean() }),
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
