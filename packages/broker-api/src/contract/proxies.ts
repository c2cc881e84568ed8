import { PROXY_CODEC } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { convert, fromJsonCodec, listOf, omitNull, orNull, typed } from '../payloads/codecs.ts';
import {
  addressesSchema,
  clusterNameSchema,
  countSchema,
  forceSchema,
  limitUpTo,
  nodeAddressSchema,
  pageSchema,
  weightSchema,
  zoneSchema,
} from '../payloads/primitives.ts';
import { wireObject, type RequestValue } from '../payloads/wire-object.ts';
import { defineRoutes } from './route.ts';
import { PROXY_SERVERS_MAX } from './stored-cluster.ts';

/** A proxy's metadata. `proxy` is `null` if it is not registered or a failover replaced nothing. */
export const proxySchema = wireObject({ proxy: orNull(fromJsonCodec(PROXY_CODEC).nullable()) });

const drainOwnerSchema = z.string().min(1).max(64);

const stopBlockerSchema = wireObject({
  /**
   * The first of these that applies:
   * - `has-masters`: it has a master, which is still to be moved, or whose switchover was reversed.
   * - `not-drained`: it could get a master at any time.
   * - `taking-over`: a new master still needs the old one.
   * - `last-replica`: it has the best replica of a master that may be down, or the only one in sync while another can catch up.
   * - `demoting`: a former master is not known to follow its successor. It could need a full sync, but no data is at risk.
   * - `blocks-writes`: it has the only in-sync replica of a `replicated_strict` shard, which rejects writes while it is down.
   */
  reason: z.enum([
    'has-masters',
    'not-drained',
    'taking-over',
    'last-replica',
    'demoting',
    'blocks-writes',
  ]),
  message: z.string(),
});

/** Why the host of a proxy must keep running. */
export interface StopBlocker extends z.output<typeof stopBlockerSchema> {}

const addProxySchema = wireObject({
  /** Not validated here, so that the broker can respond with INVALID_PROXY_ADDRESS. */
  proxyAddress: z.string(),
  /**
   * Its Redis servers, from 1 to 64. Chunks use only proxies with two, and brokers of 0.6.2 accept no others. Registering
   * again updates them, as long as those in shards stay.
   */
  nodes: z
    .array(nodeAddressSchema)
    .min(1)
    .max(PROXY_SERVERS_MAX)
    .superRefine((nodes, context) => {
      const index = nodes
        .slice(0, PROXY_SERVERS_MAX)
        .findIndex((node, at) => nodes.indexOf(node) < at);
      if (index === -1) return;
      context.addIssue({
        code: 'custom',
        path: [index],
        message: 'expected different Redis servers',
      });
    }),
  /** Failure domain. Defaults to the host part of the address. */
  host: orNull(z.string().min(1).max(255).nullable()),
  /** Ordinal of the proxy. Required in ordered mode and ignored otherwise. */
  index: orNull(countSchema.nullable()),
  /**
   * Availability zone or rack. The servers of a shard are placed in different zones, and all proxies of a host share
   * one. Registering again updates it.
   */
  zone: omitNull(zoneSchema.nullable()),
  /**
   * Relative share of the slots, from 1 to 1,000. Defaults to 100. A shard uses the lowest weight of its
   * proxies. Registering again updates it.
   */
  weight: omitNull(weightSchema.nullable()),
  /**
   * Second address at which clients reach the proxy as a replica while it also hosts masters. It must not be used
   * by any other proxy or Redis server. Registering again updates it, or removes it if omitted.
   */
  replicaAddress: omitNull(nodeAddressSchema.nullable()),
  /**
   * Where the proxy serves `/metrics`, for service discovery. Registering again updates it, keeps it if omitted, and
   * removes it if `null`.
   */
  metricsAddress: nodeAddressSchema.nullish(),
  /** Assigns the proxy to this cluster, which need not exist yet, unless it already belongs to one. */
  cluster: clusterNameSchema.optional(),
  /**
   * Deletes the data that keeps any of these servers from being used, once and immediately. Servers that work in a shard
   * are never erased.
   */
  erase: z.boolean().optional(),
});

/** A proxy to register. All addresses are `host:port`. */
export interface NewProxy extends RequestValue<typeof addProxySchema> {}

/** The commands whose replies `GET /proxies/status` relays. None of them changes anything or reveals a secret. */
export const STATUS_COMMANDS: readonly string[] = [
  'UMCTL GETEPOCH',
  'UMCTL INFOREPL',
  'UMCTL REPORT',
];

/** The commands that `POST /proxies/keys` relays. They change nothing, and reveal key names but no values. */
const KEY_COMMAND = /^UMCTL KEYSTATS(?: NONAMES| SPREAD| SCAN \d{1,5}| PREFIXES [ -~]*)?$/;

/** A RESP reply as JSON. Errors become `null`. */
export type RelayedReply = string | number | null | readonly RelayedReply[];

/** Replies by command, such as `UMCTL GETEPOCH`. */
export type ProxyReplies = Readonly<Record<string, RelayedReply>>;

// Not recursive, which limits the depth. `UMCTL INFOREPL` has two levels.
const scalar = z.union([z.string(), z.number(), z.null()]);

const reply = z.union([scalar, z.array(z.union([scalar, z.array(scalar)]))]);

const portSchema = convert(z.string().regex(/^\d{1,5}$/, 'expected a port'), Number, String);

const scrapeTargetSchema = wireObject({
  /** The address of its metrics port. */
  targets: z.array(z.string()),
  /** `__meta_undermoon_` followed by `proxy`, `cluster`, `host`, `zone` and `state`. */
  labels: z.record(z.string(), z.string()),
});

/** One proxy in the format of Prometheus' HTTP service discovery. */
export interface ScrapeTarget extends z.output<typeof scrapeTargetSchema> {}

/** Routes for the registration and maintenance of proxies. */
export const PROXY_ROUTES = defineRoutes('proxies', {
  proxyAddresses: {
    method: 'GET',
    path: '/api/v3/proxies/addresses',
    role: 'read',
    scope: 'filtered',
    summary: 'Lists the addresses of all registered proxies in sorted order.',
    query: pageSchema,
    response: addressesSchema,
  },
  proxy: {
    method: 'GET',
    path: '/api/v3/proxies/meta/:address',
    role: 'read',
    scope: 'filtered',
    summary: 'Returns the metadata for a proxy, or null if it is not registered.',
    lookup: 'address',
    response: proxySchema,
    hasEtag: true,
  },
  proxyStatus: {
    method: 'GET',
    path: '/api/v3/proxies/status/:address',
    role: 'read',
    scope: 'proxy',
    summary:
      "Relays a proxy's replies to status commands, for callers without the control password.",
    response: wireObject({
      /** `null` if the proxy did not respond or rejected the broker's login. */
      replies: typed<ProxyReplies>(z.record(z.string(), reply)).nullable(),
    }),
    codes: ['PROXY_NOT_FOUND'],
  },
  proxyKeys: {
    method: 'POST',
    path: '/api/v3/proxies/keys/:address',
    role: 'operate',
    scope: 'proxy',
    reveals: 'key-stats',
    summary: "Relays a proxy's key statistics, for callers without the control password.",
    body: wireObject({
      command: listOf<string>(z.string())
        .max(4)
        .refine((args) => KEY_COMMAND.test(args.join(' ')), 'expected UMCTL KEYSTATS'),
    }),
    response: wireObject({
      /** The JSON text that the proxy sent. */
      reply: z.string().nullable(),
      /** Why there is no reply, or `null`. */
      failure: z.string().nullable(),
    }),
    codes: ['PROXY_NOT_FOUND'],
    isLongRunning: true,
    isMutation: false,
  },
  addProxy: {
    method: 'POST',
    path: '/api/v3/proxies/meta',
    role: 'admin',
    summary: 'Registers a proxy, or clears the failure state of a registered one.',
    body: addProxySchema,
    codes: [
      'INVALID_PROXY_ADDRESS',
      'MISSING_SERVER_PROXY_INDEX',
      'ALREADY_EXISTED',
      'IN_USE',
      'SERVER_NOT_EMPTY',
    ],
  },
  removeProxy: {
    method: 'DELETE',
    path: '/api/v3/proxies/meta/:address',
    role: 'admin',
    summary: 'Unregisters a proxy whose servers are in no shard.',
    codes: ['PROXY_NOT_FOUND', 'IN_USE'],
  },
  assignProxy: {
    method: 'PUT',
    path: '/api/v3/proxies/assignment/:address',
    role: 'admin',
    summary:
      'Makes a proxy whose servers are in no shard a spare of one cluster, or with null, releases it for any cluster. It closes the connections of its former clients. Unless it is forced, it refuses while their cluster has its default user on.',
    query: forceSchema,
    body: wireObject({ cluster: clusterNameSchema.nullable() }),
    codes: ['PROXY_NOT_FOUND', 'IN_USE', 'SHARED_LOGIN'],
  },
  locateProxy: {
    method: 'PUT',
    path: '/api/v3/proxies/location/:address',
    role: 'admin',
    summary:
      'Records the host and zone that a proxy has moved to, as when its pod is rescheduled. A proxy in a cluster can move only in ordered mode.',
    body: wireObject({ host: z.string().min(1).max(255), zone: zoneSchema.nullable() }),
    codes: ['PROXY_NOT_FOUND', 'IN_USE'],
  },
  readdressProxy: {
    method: 'PUT',
    path: '/api/v3/proxies/address/:address',
    role: 'admin',
    summary:
      'Records that a proxy and the Redis servers on its host have restarted with their data at a new address. They keep their roles, and must no longer run at the old one.',
    body: wireObject({ proxyAddress: nodeAddressSchema }),
    codes: ['PROXY_NOT_FOUND', 'IN_USE'],
  },
  drainProxy: {
    method: 'PUT',
    path: '/api/v3/proxies/drain/:address',
    role: 'operate',
    scope: 'proxy',
    summary:
      'Drains a proxy: promotes the replicas of its masters if they are in sync, and assigns it no new ones. Its host must keep running until a GET of this path returns no blocker.',
    query: wireObject({
      /** Ends the drain after this time, at most a day, so that a proxy that does not return is replaced. */
      graceSeconds: limitUpTo(86_400).optional(),
      /** Names the procedure that will end the drain. It takes over an existing drain only if that has an owner and a deadline. */
      owner: drainOwnerSchema.optional(),
    }),
    codes: ['PROXY_NOT_FOUND', 'NO_AVAILABLE_RESOURCE', 'PROXY_NOT_SYNC', 'NODE_NUMBER_CHANGING'],
    isLongRunning: true,
  },
  stopBlocker: {
    method: 'GET',
    path: '/api/v3/proxies/drain/:address',
    role: 'read',
    scope: 'proxy',
    summary:
      'Says why the host of a drained proxy must keep running, or returns null if it may stop.',
    response: wireObject({ blocker: typed<StopBlocker>(stopBlockerSchema).nullable() }),
    codes: ['PROXY_NOT_FOUND', 'ROLES_DIFFER'],
  },
  undrainProxy: {
    method: 'DELETE',
    path: '/api/v3/proxies/drain/:address',
    role: 'operate',
    scope: 'proxy',
    summary: 'Allows a drained proxy to host masters again.',
    query: wireObject({
      /** Does nothing unless the drain has this owner. Default: ends any drain. */
      owner: drainOwnerSchema.optional(),
    }),
    codes: ['PROXY_NOT_FOUND'],
    isLongRunning: true,
  },
  drainedProxies: {
    method: 'GET',
    path: '/api/v3/proxies/drained/addresses',
    role: 'read',
    scope: 'filtered',
    summary: 'Lists drained proxies in sorted order.',
    response: addressesSchema,
  },
  scrapeTargets: {
    method: 'GET',
    path: '/api/v3/prometheus/targets',
    role: 'read',
    scope: 'filtered',
    summary: "Lists the metrics ports of the proxies, for Prometheus' HTTP service discovery.",
    query: wireObject({
      /** The metrics port of the proxies that were registered without a metrics address. If unset, they are omitted. */
      port: portSchema.refine((port) => port >= 1 && port <= 65_535, 'expected a port').optional(),
    }),
    response: listOf<ScrapeTarget>(scrapeTargetSchema),
  },
});
