export interface BrokerResponse {
  readonly status: number;
  readonly text: string;
  /** The decoded body, or undefined when it is not JSON. */
  readonly json: unknown;
}

/** The token of test brokers that listen beyond loopback. Others have none and ignore it. */
export const TEST_BROKER_TOKEN = 'test-broker-token';

/** Sends one request to a broker, bypassing the product's own client. A string `body` is sent unchanged. */
export async function requestBroker(
  brokerUrl: string,
  method: string,
  path: string,
  body?: unknown,
): Promise<BrokerResponse> {
  const response = await fetch(`${brokerUrl}/api/v3${path}`, {
    method,
    signal: AbortSignal.timeout(10_000),
    headers: {
      authorization: `Bearer ${TEST_BROKER_TOKEN}`,
      ...(body !== undefined && { 'content-type': 'application/json' }),
    },
    ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  });
  const text = await response.text();
  return { status: response.status, text, json: decode(text) };
}

/** Source and destination of a slot migration, as listed on the source node. */
export interface MigrationDocument {
  readonly src_proxy_address: string;
  readonly src_node_address: string;
  readonly dst_proxy_address: string;
  readonly dst_node_address: string;
}

/** A node in the broker's JSON format. */
export interface NodeDocument {
  readonly address: string;
  readonly proxy_address: string;
  readonly slots: readonly {
    readonly range_list: readonly (readonly [number, number])[];
    readonly tag: 'None' | { readonly Migrating?: MigrationDocument };
  }[];
  readonly repl: {
    readonly role: 'master' | 'replica';
    readonly peers: readonly { readonly node_address: string; readonly proxy_address: string }[];
    readonly sync?: {
      readonly state: string;
      readonly version: number;
      readonly in_sync: readonly { readonly node: string; readonly run_id: string | null }[];
    };
  };
}

/** A cluster in the broker's JSON format. */
export interface ClusterDocument {
  readonly name: string;
  readonly epoch: number;
  readonly nodes: readonly NodeDocument[];
}

/** Checks whether a server belongs to a shard. A member also lists its other servers, such as one that was replaced. */
export function isInShard({ slots, repl }: NodeDocument): boolean {
  return slots.length > 0 || repl.peers.length > 0;
}

/** Returns the first node that lists a slot. */
export function findMaster({ nodes }: ClusterDocument, slot: number): NodeDocument | undefined {
  return nodes.find(({ slots }) =>
    slots.some(({ range_list: ranges }) => ranges.some(([from, to]) => from <= slot && slot <= to)),
  );
}

/** Fetches a cluster from the broker. Throws if it does not exist. */
export async function clusterDocument(brokerUrl: string, name: string): Promise<ClusterDocument> {
  const response = await requestBroker(brokerUrl, 'GET', `/clusters/meta/${name}`);
  const { cluster } = (response.json ?? {}) as { readonly cluster?: ClusterDocument | null };
  if (response.status !== 200 || !cluster)
    throw new Error(`cannot fetch cluster ${name}: ${response.status} ${response.text}`);
  return cluster;
}

/** Fetches the broker's global epoch. */
export async function brokerEpoch(brokerUrl: string): Promise<number> {
  const { status, text } = await requestBroker(brokerUrl, 'GET', '/epoch');
  if (status !== 200) throw new Error(`cannot fetch the epoch: ${status} ${text}`);
  return Number(text);
}

/** Fetches the broker's complete metadata. */
export async function brokerMetadata(brokerUrl: string): Promise<unknown> {
  return (await requestBroker(brokerUrl, 'GET', '/metadata')).json;
}

/** Fetches the addresses of the proxies that are marked as failed. */
export async function failedProxies(brokerUrl: string): Promise<readonly string[]> {
  const { json } = await requestBroker(brokerUrl, 'GET', '/proxies/failed/addresses');
  return (json as { readonly addresses: readonly string[] }).addresses;
}

/** Registers a proxy. Returns 200, or 409 if it was already registered. */
export async function registerProxy(brokerUrl: string, body: object): Promise<number> {
  const { status, text } = await requestBroker(brokerUrl, 'POST', '/proxies/meta', body);
  if (status === 200 || status === 409) return status;
  throw new Error(`cannot register ${JSON.stringify(body)}: ${status} ${text}`);
}

function decode(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
