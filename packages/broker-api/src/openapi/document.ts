import { BROKER_STATUS, type BrokerErrorCode } from '../codes.ts';
import { toJsonSchema, type JsonShape } from '../payloads/parse-payload.ts';
import { clusterNameSchema, nodeAddressSchema } from '../payloads/primitives.ts';
import { tokenNameSchema } from '../payloads/tokens.ts';
import { BROKER_ROUTES, type BrokerRoute, type BrokerRouteName } from '../routes.ts';
import { ROUTE_DOCS, type ResponseDoc, type RouteDoc } from './route-docs.ts';

type JsonObject = Record<string, unknown>;

/**
 * Returns the OpenAPI 3.1 document of the broker API. It is generated once, from the schemas that validate requests
 * and responses.
 */
export function openApiDocument(): JsonShape {
  document ??= buildDocument();
  return document;
}

let document: JsonShape | null = null;

function buildDocument(): JsonShape {
  const components: JsonObject = { Error: ERROR_SHAPE };
  const paths: Record<string, JsonObject> = {};
  for (const name of routeNames()) {
    const { method, path } = BROKER_ROUTES[name];
    const item = (paths[path.replace(/:([A-Za-z]+)/g, '{$1}')] ??= {});
    item[method.toLowerCase()] = buildOperation(name);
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

const PARAMETER_SHAPES: Readonly<Record<string, JsonShape>> = {
  name: toJsonSchema(clusterNameSchema),
  address: toJsonSchema(nodeAddressSchema),
  user: { type: 'string', minLength: 1 },
  reporterId: { type: 'string', minLength: 1, maxLength: 255 },
  tokenName: toJsonSchema(tokenNameSchema),
  nodeNumber: { type: 'integer', minimum: 0 },
  epoch: { type: 'integer', minimum: 0, maximum: Number.MAX_SAFE_INTEGER },
};

function routeNames(): BrokerRouteName[] {
  return Object.keys(ROUTE_DOCS).filter((name): name is BrokerRouteName =>
    Object.hasOwn(BROKER_ROUTES, name),
  );
}

function buildOperation(name: BrokerRouteName): JsonObject {
  const doc = ROUTE_DOCS[name];
  const { method, path, role }: BrokerRoute = BROKER_ROUTES[name];
  const { isMutation = method !== 'GET' } = doc;
  const parameters = [...path.matchAll(/:([A-Za-z]+)/g)].map(([, key = '']) => ({
    name: key,
    in: 'path',
    required: true,
    schema: PARAMETER_SHAPES[key],
  }));
  return {
    operationId: name,
    tags: [doc.tag],
    summary: doc.summary,
    description:
      role === 'public' ? 'Needs no token.' : `Least token role: \`${role ?? 'admin'}\`.`,
    security: role === 'public' ? [] : [{ token: [] }],
    parameters: [...parameters, ...buildQueryParameters(doc)],
    ...(doc.body === undefined
      ? {}
      : { requestBody: { required: true, content: jsonContent(toJsonSchema(doc.body)) } }),
    responses: {
      200: buildSuccessResponse(doc.response),
      ...(doc.hasEtag === true
        ? { 304: { description: 'Not modified: the ETag matches `If-None-Match`.' } }
        : {}),
      ...buildErrorResponses({ ...doc, isMutation }, parameters.length > 0),
    },
  };
}

function buildQueryParameters({ query }: RouteDoc): JsonObject[] {
  if (query === undefined) return [];
  const { properties } = toJsonSchema(query);
  return getEntries(properties).map(([name, schema]) => ({ name, in: 'query', schema }));
}

function buildSuccessResponse(response: ResponseDoc | undefined): JsonObject {
  switch (response?.kind) {
    case undefined:
      return { description: 'Success. The body is empty.' };
    case 'text':
      return {
        description: 'Success.',
        content: { [response.type]: { schema: { type: 'string' } } },
      };
    case 'json':
      return { description: 'Success.', content: jsonContent(toJsonSchema(response.schema)) };
    case 'json-or-empty':
      return {
        description: 'Success. The body is empty if there is no result.',
        content: jsonContent(toJsonSchema(response.schema)),
      };
    case 'json-or-events':
      return {
        description: 'The changes. In an event stream, the data of each event is one such object.',
        content: {
          ...jsonContent(toJsonSchema(response.schema)),
          'text/event-stream': { schema: { type: 'string' } },
        },
      };
  }
}

function buildErrorResponses(doc: RouteDoc, hasParameters: boolean): JsonObject {
  const codes = new Set<BrokerErrorCode>([
    ...(doc.codes ?? []),
    'INVALID_REQUEST',
    'UNAUTHORIZED',
    'FORBIDDEN',
    'REQUEST_TIMEOUT',
    'BODY_TOO_LARGE',
    'HEADERS_TOO_LARGE',
    'INTERNAL',
    // A broker may have to read the shared storage before it can respond.
    'EXTERNAL',
    'EXTERNAL_TIMEOUT',
    ...(hasParameters ? (['ROUTE_NOT_FOUND'] as const) : []),
    ...(doc.query === undefined ? [] : (['INVALID_QUERY'] as const)),
    ...(doc.body === undefined ? [] : (['INVALID_BODY', 'UNSUPPORTED_MEDIA_TYPE'] as const)),
    ...(doc.isMutation === true ? MUTATION_CODES : []),
  ]);
  const byStatus = new Map<number, BrokerErrorCode[]>();
  for (const code of codes) {
    const status = BROKER_STATUS[code];
    byStatus.set(status, [...(byStatus.get(status) ?? []), code]);
  }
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

const TEXT = { type: 'string' };
const ERROR_SHAPE: JsonShape = {
  type: 'object',
  required: ['error'],
  properties: {
    error: TEXT,
    message: TEXT,
    field: { ...TEXT, description: 'The invalid request field.' },
    key: { ...TEXT, description: 'For INVALID_CONFIG, the configuration key.' },
    value: { ...TEXT, description: 'For INVALID_CONFIG, the rejected value.' },
    reason: { ...TEXT, description: 'For FAILOVER_BLOCKED, the reason code.' },
  },
};

function jsonContent(schema: JsonShape): JsonObject {
  return { 'application/json': { schema } };
}

/** Returns a deep copy with all `$defs` moved into `components` and their references rewritten. */
function hoistDefinitions(value: unknown, components: JsonObject): unknown {
  if (Array.isArray(value)) return value.map((item) => hoistDefinitions(item, components));
  if (typeof value !== 'object' || value === null) return rewriteRef(value);
  const copy: JsonObject = {};
  for (const [key, member] of Object.entries(value)) {
    if (key === '$defs') collectDefinitions(member, components);
    else if (key === '$schema' || key === 'id') continue;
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
