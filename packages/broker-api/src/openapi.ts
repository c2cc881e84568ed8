import type { JsonSchema } from '@undermoon/cluster-meta';
import * as z from 'zod';
import { groupBy } from '@undermoon/runtime';
import { BROKER_STATUS, type BrokerErrorCode } from './codes.ts';
import { dryRunResponseSchema } from './contract/migrations.ts';
import { listParameters } from './contract/parameters.ts';
import type { RouteContract, RouteTag } from './contract/route.ts';
import { toJsonSchema } from './payloads/codecs.ts';
import { errorBodySchema } from './payloads/error-body.ts';
import { BROKER_ROUTES } from './routes.ts';

type JsonObject = Record<string, unknown>;

/**
 * Returns the OpenAPI 3.1 document of the broker API. It is generated once, from the schemas that validate requests
 * and responses.
 */
export function openApiDocument(): JsonSchema {
  document ??= buildDocument();
  return document;
}

let document: JsonSchema | null = null;

function buildDocument(): JsonSchema {
  const components: JsonObject = { Error: toJsonSchema(errorBodySchema) };
  const paths: Record<string, JsonObject> = {};
  for (const [name, route] of Object.entries(BROKER_ROUTES)) {
    const { method, path } = route;
    const item = (paths[path.replace(/:([A-Za-z]+)/g, '{$1}')] ??= {});
    item[method.toLowerCase()] = buildOperation(name, route);
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'undermoon broker',
      version: '3',
      description:
        'Metadata of self-managed Redis clusters. Error codes are stable; messages are not.',
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/' }],
    tags: TAGS,
    paths: hoistDefinitions(paths, components),
    components: {
      schemas: hoistDefinitions(components, components),
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
    },
  };
}

const TAGS = [
  { name: 'clusters', description: 'Clusters and their nodes' },
  { name: 'users', description: 'ACL users of clusters' },
  { name: 'migrations', description: 'Slot migrations' },
  { name: 'proxies', description: 'Proxy registration and maintenance' },
  { name: 'failures', description: 'Failure reports and failovers' },
  { name: 'broker', description: 'Broker health, metadata and configuration' },
];

function buildOperation(
  name: string,
  route: RouteContract & { readonly tag: RouteTag },
): JsonObject {
  const { method, path, role, isMutation = method !== 'GET' } = route;
  const parameters = listParameters(path).map(([key, { jsonSchema }]) => ({
    name: key,
    in: 'path',
    required: true,
    schema: jsonSchema,
  }));
  return {
    operationId: name,
    tags: [route.tag],
    summary: route.summary,
    description:
      role === 'public' ? 'Needs no token.' : `Least token role: \`${role ?? 'admin'}\`.`,
    security: role === 'public' ? [] : [{ token: [] }],
    parameters: [...parameters, ...buildQueryParameters(route)],
    ...(route.body === undefined
      ? {}
      : { requestBody: { required: true, content: jsonContent(toJsonSchema(route.body)) } }),
    responses: {
      200: buildSuccessResponse(route),
      ...(route.hasEtag === true
        ? { 304: { description: 'Not modified: the ETag matches `If-None-Match`.' } }
        : {}),
      ...buildErrorResponses({ ...route, isMutation }, parameters.length > 0),
    },
  };
}

function buildQueryParameters({ query }: RouteContract): JsonObject[] {
  if (query === undefined) return [];
  const { properties } = toJsonSchema(query);
  return getEntries(properties).map(([name, schema]) => ({ name, in: 'query', schema }));
}

function buildSuccessResponse({ response, textType, hasDryRun }: RouteContract): JsonObject {
  if (hasDryRun) {
    // The plan is null if the previewed change would have no effect.
    const plan = z.union([dryRunResponseSchema, z.object({ plan: z.null() })]);
    const content = jsonContent(toJsonSchema(response ? z.union([response, plan]) : plan));
    return { description: 'Success. The body is empty if there is no result.', content };
  }
  if (!response && !textType) return { description: 'Success. The body is empty.' };
  return {
    description:
      textType === 'text/event-stream'
        ? 'The changes. In an event stream, the data of each event is one such object.'
        : 'Success.',
    content: {
      ...(response && jsonContent(toJsonSchema(response))),
      ...(textType && { [textType]: { schema: { type: 'string' } } }),
    },
  };
}

function buildErrorResponses(route: RouteContract, hasParameters: boolean): JsonObject {
  const codes = new Set<BrokerErrorCode>([
    ...(route.codes ?? []),
    'INVALID_REQUEST',
    'UNAUTHORIZED',
    'FORBIDDEN',
    'REQUEST_TIMEOUT',
    'BODY_TOO_LARGE',
    'HEADERS_TOO_LARGE',
    'INTERNAL',
    // A broker may have to read the shared storage before it can respond.
    'STORE_TOO_NEW',
    'EXTERNAL',
    'EXTERNAL_TIMEOUT',
    ...(hasParameters ? (['ROUTE_NOT_FOUND'] as const) : []),
    ...(route.query === undefined ? [] : (['INVALID_QUERY'] as const)),
    ...(route.body === undefined ? [] : (['INVALID_BODY', 'UNSUPPORTED_MEDIA_TYPE'] as const)),
    ...(route.isMutation === true ? MUTATION_CODES : []),
  ]);
  const byStatus = groupBy(codes, (code) => BROKER_STATUS[code]);
  return Object.fromEntries([...byStatus].map(([status, of]) => [status, buildErrorResponse(of)]));
}

const MUTATION_CODES = [
  'ROLES_DIFFER',
  'OVERLOADED',
  'SHUTTING_DOWN',
  'NOT_RUNNING',
  'PERSISTENCE_IO_ERROR',
  'PERSISTENCE_JSON_ERROR',
  'EMPTY_EXTERNAL_VERSION',
  'RETRY',
] as const;

function buildErrorResponse(codes: readonly BrokerErrorCode[]): JsonObject {
  const schema = { $ref: '#/components/schemas/Error', properties: { error: { enum: codes } } };
  return { description: codes.join(', '), content: jsonContent(schema) };
}

function jsonContent(schema: JsonSchema): JsonObject {
  return { 'application/json': { schema } };
}

/** Returns a deep copy with all `$defs` moved into `components` and their references rewritten. */
function hoistDefinitions(value: unknown, components: JsonObject): unknown {
  if (Array.isArray(value)) return value.map((item) => hoistDefinitions(item, components));
  if (typeof value !== 'object' || value === null) return rewriteRef(value);
  const copy: JsonObject = {};
  for (const [key, member] of Object.entries(value)) {
    if (key === '$defs') collectDefinitions(member, components);
    else copy[key] = hoistDefinitions(member, components);
  }
  return copy;
}

function collectDefinitions(definitions: unknown, components: JsonObject): void {
  for (const [name, shape] of getEntries(definitions)) {
    components[name] ??= hoistDefinitions(shape, components);
  }
}

function getEntries(value: unknown): [string, unknown][] {
  return typeof value === 'object' && value !== null ? Object.entries(value) : [];
}

function rewriteRef(value: unknown): unknown {
  return typeof value === 'string' ? value.replace(/^#\/\$defs\//, '#/components/schemas/') : value;
}
