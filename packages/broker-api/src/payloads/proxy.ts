import {
  parseProxyJson,
  proxyToJson,
  type NodeAddress,
  type ProxyMeta,
} from '@undermoon/cluster-meta';
import { z } from 'zod';
import { fromDocumentParser } from './parse-payload.ts';
import { countSchema, nodeAddressSchema, weightSchema, zoneSchema } from './primitives.ts';
import { proxyShape } from './wire-shapes.ts';

/** Response with a proxy's metadata. `proxy` is `null` if it is not registered or a failover replaced nothing. */
export interface ProxyPayload {
  readonly proxy: ProxyMeta | null;
}

/** Registers a proxy with its two Redis servers. */
export interface AddProxyRequest {
  /** Not validated here, so that the broker can respond with INVALID_PROXY_ADDRESS. */
  readonly proxyAddress: string;
  readonly nodes: readonly [NodeAddress, NodeAddress];
  /** Failure domain. Defaults to the host part of the address. */
  readonly host?: string | undefined;
  /** Ordinal of the proxy. Required in ordered mode and ignored otherwise. */
  readonly index?: number | undefined;
  /**
   * Availability zone or rack. The halves of a chunk are placed in different zones, and all proxies of a host share
   * one. Registering again updates it. Older brokers ignore it.
   */
  readonly zone?: string | undefined;
  /**
   * Relative share of the slots, from 1 to 1,000. Defaults to 100. A chunk uses the lower weight of its two
   * proxies. Registering again updates it. Older brokers ignore it.
   */
  readonly weight?: number | undefined;
  /**
   * Second address at which clients reach the proxy as a replica while it also hosts masters. It must not be used
   * by any other proxy or Redis server. Registering again updates it, or removes it if omitted. Older brokers
   * ignore it.
   */
  readonly replicaAddress?: NodeAddress | undefined;
  /**
   * Where the proxy serves `/metrics`, for service discovery. Registering again updates it, keeps it if omitted, and
   * removes it if `null`. Older brokers ignore it.
   */
  readonly metricsAddress?: NodeAddress | null | undefined;
}

/** Parses `{"proxy": …}`. A missing field is read as `null`, so check the HTTP status first. */
export const proxySchema: z.ZodType<ProxyPayload> = z
  .object({ proxy: z.nullable(fromDocumentParser(parseProxyJson, proxyShape)).optional() })
  .transform(({ proxy }) => ({ proxy: proxy ?? null }));

/** Parses a registration request. The two node addresses must differ; the proxy address is not validated. */
export const addProxySchema: z.ZodType<AddProxyRequest> = z
  .object({
    proxy_address: z.string(),
    nodes: z.tuple([nodeAddressSchema, nodeAddressSchema]),
    host: z.string().min(1).max(255).nullish(),
    index: countSchema.nullish(),
    zone: zoneSchema.nullish(),
    weight: weightSchema.nullish(),
    replica_address: nodeAddressSchema.nullish(),
    metrics_address: nodeAddressSchema.nullish(),
  })
  .refine((request) => request.nodes[0] !== request.nodes[1], {
    path: ['nodes', 1],
    message: 'expected two different Redis servers',
  })
  .transform((request) => ({
    proxyAddress: request.proxy_address,
    nodes: request.nodes,
    host: request.host ?? undefined,
    index: request.index ?? undefined,
    zone: request.zone ?? undefined,
    weight: request.weight ?? undefined,
    replicaAddress: request.replica_address ?? undefined,
    metricsAddress: request.metrics_address,
  }));

/** Converts a `ProxyPayload` to its JSON form. */
export function proxyPayloadToJson(payload: ProxyPayload): unknown {
  return { proxy: payload.proxy === null ? null : proxyToJson(payload.proxy) };
}

/** Converts an `AddProxyRequest` to its JSON form. */
export function addProxyToJson(
  request: Omit<AddProxyRequest, 'nodes' | 'replicaAddress' | 'metricsAddress'> & {
    readonly nodes: readonly string[];
    readonly replicaAddress?: string | undefined;
    readonly metricsAddress?: string | null | undefined;
  },
): unknown {
  return {
    proxy_address: request.proxyAddress,
    nodes: request.nodes,
    host: request.host ?? null,
    index: request.index ?? null,
    ...(request.zone === undefined ? {} : { zone: request.zone }),
    ...(request.weight === undefined ? {} : { weight: request.weight }),
    ...(request.replicaAddress === undefined ? {} : { replica_address: request.replicaAddress }),
    ...(request.metricsAddress === undefined ? {} : { metrics_address: request.metricsAddress }),
  };
}
