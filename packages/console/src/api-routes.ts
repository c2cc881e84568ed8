import { setMaxListeners } from 'node:events';

import {
  BROKER_ROUTES,
  parsePayload,
  type BrokerRoute,
  type ConsoleRequest,
  type ConsoleResponse,
  type MonitorHost,
  type RouteAccess,
} from '@undermoon/broker-api';
import {
  CONSOLE_TIME_HEADER,
  includesRole,
  REPLICAS_MAX,
  TIMELINE_EVENTS_MAX,
} from '@undermoon/broker-api/internal';
import { DURABILITIES, parseClusterName, parseNodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import * as z from 'zod';

import type { ActionKind, ConsoleRoutes, Session, Timeline } from './api-types.ts';
import { Collector } from './collector.ts';
import { Document, ViewCache } from './document.ts';
import { ConsoleError, describeError } from './errors.ts';
import { ACTION_ROUTES, Operations } from './operations.ts';
import { buildSettings } from './settings-view.ts';
import { buildTimeline } from './timeline.ts';
import { RANGES } from './track.ts';
import {
  buildClusterView,
  buildKeysView,
  buildOverview,
  buildSlotHeat,
  buildTopology,
  listOperations,
} from './views.ts';

/** The parts of a console that has started. */
export interface Services {
  readonly host: MonitorHost;
  readonly collector: Collector;
  readonly operations: Operations;
  readonly views: ViewCache;
}

/** A route of the API. Its name in `ConsoleRoutes` gives the method and the path. */
export interface ApiRoute
  extends Required<Pick<BrokerRoute, 'role' | 'scope'>>, Pick<BrokerRoute, 'reveals'> {
  readonly handle: (services: Services, request: ConsoleRequest) => Promise<Document>;
}

const ANY_CLUSTER = { role: 'read', scope: 'filtered' } as const;
const ONE_CLUSTER = { role: 'read', scope: 'cluster' } as const;
const KEY_NAMES = { role: BROKER_ROUTES.proxyKeys.role, scope: 'cluster' } as const;
/** Each action is also checked against the access rule of its own broker route. */
const ACTIONS = { role: 'operate', scope: 'filtered' } as const;

const cluster = z.string().refine((name) => parseClusterName(name) !== null, {
  message: 'expected 1 to 31 characters from A-Z a-z 0-9 @ - _',
});
const address = z.string().refine((text) => parseNodeAddress(text) !== null, 'expected host:port');
const setting = z.string().max(256);
const size = {
  shards: z.int().positive().max(SLOT_COUNT),
  replicas: z.int().min(0).max(REPLICAS_MAX),
};
const actionSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('create'),
    cluster,
    ...size,
    durability: z.enum(DURABILITIES).optional(),
    sharding: z.boolean().optional(),
  }),
  z.object({ kind: z.literal('scale'), cluster, ...size }),
  z.object({
    kind: z.literal('rebalance'),
    cluster,
    by: z.enum(['slots', 'memory', 'traffic', 'masters']),
  }),
  z.object({ kind: z.literal('configure'), cluster, name: setting, value: setting.nullable() }),
  z.object({ kind: z.enum(['drain', 'undrain']), proxy: address }),
  z.object({
    kind: z.literal('failover'),
    proxy: address,
    node: address.optional(),
    force: z.boolean().optional(),
  }),
  z.object({ kind: z.enum(['delete', 'pause', 'resume', 'cancel']), cluster }),
]);
const confirmationSchema = z.object({ previewId: z.string(), confirmText: z.string().optional() });
const eventsSchema = z.object({
  limit: z.coerce.number().int().positive().max(TIMELINE_EVENTS_MAX).default(TIMELINE_EVENTS_MAX),
});
const historySchema = z.object({
  range: z.enum(RANGES).default('5m'),
  shard: z.coerce.number().int().positive().optional(),
});

/** The access rule and the handler of each route. */
export const API_ROUTES: Readonly<Record<keyof ConsoleRoutes, ApiRoute>> = {
  'GET api/session': {
    ...ANY_CLUSTER,
    handle: async ({ host }, request) => Document.fromJson(describeSession(host, request)),
  },
  'GET api/overview': {
    ...ANY_CLUSTER,
    handle: async ({ host, collector, operations, views }, { caller: { clusters } }) => {
      const frame = await collector.read();
      return views.get(frame, ['overview', clusters, operations.version], () => ({
        ...buildOverview(frame, clusters, host.getRole() === 'standby'),
        operations: listOperations(frame, clusters, operations.list()),
      }));
    },
  },
  'GET api/topology': {
    ...ANY_CLUSTER,
    handle: async ({ collector, views }, { caller: { clusters } }) => {
      const frame = await collector.read();
      return views.get(frame, ['topology', clusters], () => buildTopology(frame, clusters));
    },
  },
  'GET api/events': {
    ...ANY_CLUSTER,
    handle: ({ host, views }, request) => {
      const { limit } = parse(eventsSchema, request.query);
      // Only a change of the state adds events.
      const key = ['events', request.caller, limit];
      return views.get(host.state(), key, () => fetchTimeline(request, limit));
    },
  },
  'GET api/clusters/:name': {
    ...ONE_CLUSTER,
    handle: async ({ host, collector, views }, request) => {
      const [frame, current] = await collector.readCluster(request.params['name']);
      const isSharded = host.state().clusters.get(current.monitored.name)?.config.sharding ?? true;
      return views.get(current, ['cluster'], () => buildClusterView(frame, current, isSharded));
    },
  },
  'GET api/clusters/:name/history': {
    ...ONE_CLUSTER,
    handle: async ({ collector, views }, request) => {
      const { range, shard } = parse(historySchema, request.query);
      const [, current] = await collector.readCluster(request.params['name']);
      return views.get(current, [range, shard], () => current.history.read(range, shard));
    },
  },
  'GET api/clusters/:name/heat': {
    ...ONE_CLUSTER,
    handle: async ({ collector, views }, request) => {
      const [{ snapshot }, current] = await collector.readCluster(request.params['name']);
      return views.get(current.sampler.heat, [snapshot.epoch], () => buildSlotHeat(current));
    },
  },
  'GET api/clusters/:name/settings': {
    ...ONE_CLUSTER,
    handle: async ({ host, collector, views }, { params }) => {
      const frame = await collector.read();
      const name = parseClusterName(params['name']);
      const config = name && host.state().clusters.get(name)?.config;
      if (!config) throw new ConsoleError('CLUSTER_NOT_FOUND', 'cluster not found');
      const proxies = frame.snapshot.proxies.filter((proxy) => proxy.cluster === name);
      return views.get(frame, ['settings', name, config], () => buildSettings(config, proxies));
    },
  },
  'GET api/clusters/:name/keys': {
    ...KEY_NAMES,
    reveals: 'key-stats',
    handle: async ({ collector, views }, request) => {
      const [, current] = await collector.readCluster(request.params['name']);
      const sample = await current.sampler.getKeys();
      return views.get(sample, [], () => buildKeysView(current, sample));
    },
  },
  'GET api/clusters/:name/slowlog': {
    ...KEY_NAMES,
    reveals: 'slow-log',
    handle: async ({ collector, views }, request) => {
      const [, current] = await collector.readCluster(request.params['name']);
      const log = await current.sampler.getSlowLog(request);
      return views.get(log, [], () => log);
    },
  },
  'POST api/previews': {
    ...ACTIONS,
    handle: async ({ operations }, request) =>
      Document.fromJson(await operations.preview(request, parse(actionSchema, request.body))),
  },
  'POST api/operations': {
    ...ACTIONS,
    handle: async ({ operations }, request) =>
      Document.fromJson(await operations.start(request, parse(confirmationSchema, request.body))),
  },
};

/** Starts the collector. Everything stops when `signal` is aborted. */
export function startServices(host: MonitorHost, signal: AbortSignal): Services {
  // Every query and action in progress listens to it.
  setMaxListeners(0, signal);
  const collector = new Collector(host, signal);
  return {
    host,
    collector,
    operations: new Operations(host, collector.poller.access, signal),
    views: new ViewCache(),
  };
}

/** Runs a route. Errors that are not the console's own, such as a denial, are left to the broker. */
export async function handleApiRequest(
  route: ApiRoute,
  services: Services | null,
  request: ConsoleRequest,
): Promise<ConsoleResponse> {
  const getHeaders = (): Record<string, string> => ({
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    [CONSOLE_TIME_HEADER]: `${services?.host.clock.now() ?? Date.now()}`,
  });
  try {
    if (services === null) throw new ConsoleError('NOT_RUNNING', 'the broker is not running');
    const document = await route.handle(services, request);
    return await document.respond(request, getHeaders());
  } catch (error) {
    const failure = describeError(error);
    if (failure === null) throw error;
    const { status, ...body } = failure;
    return { ...(await Document.fromJson(body).respond({ headers: {} }, getHeaders())), status };
  }
}

function describeSession({ isAuthenticating }: MonitorHost, { caller }: ConsoleRequest): Session {
  const { actor, role, clusters } = caller;
  const allows = ({ role: needed = 'admin' }: RouteAccess): boolean => includesRole(role, needed);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the record has exactly these keys
  const kinds = Object.keys(ACTION_ROUTES) as ActionKind[];
  return {
    actor,
    role,
    clusters,
    isAuthenticated: isAuthenticating,
    actions: kinds.filter((kind) => allows(BROKER_ROUTES[ACTION_ROUTES[kind]])),
    canSeeKeys: allows(KEY_NAMES),
  };
}

// The broker decides which events the caller may see.
async function fetchTimeline(request: ConsoleRequest, limit: number): Promise<Timeline> {
  const client = request.createClient();
  try {
    return buildTimeline((await client.events({ limit: TIMELINE_EVENTS_MAX })).events, limit);
  } finally {
    await client.close();
  }
}

function parse<T>(schema: z.ZodType<T>, input: unknown): T {
  const parsed = parsePayload(schema, input);
  if (parsed.ok) return parsed.value;
  throw new ConsoleError('INVALID_REQUEST', parsed.message);
}
