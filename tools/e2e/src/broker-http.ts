/** What a broker answered. */
export interface BrokerAnswer {
  readonly status: number;
  readonly text: string;
  /** The decoded body, or undefined when it is not JSON. */
  readonly json: unknown;
}

/** One request to a broker, without the product's own client in between. `body` goes out as it is when it is a string. */
export async function askBroker(
  brokerUrl: string,
  method: string,
  path: string,
  body?: unknown,
): Promise<BrokerAnswer> {
  const response = await fetch(`${brokerUrl}/api/v3${path}`, {
    method,
    signal: AbortSignal.timeout(5000),
    ...(body === undefined
      ? {}
      : {
          headers: { 'content-type': 'application/json' },
          body: typeof body === 'string' ? body : JSON.stringify(body),
        }),
  });
  const text = await response.text();
  return { status: response.status, text, json: decode(text) };
}

/** The ends of a move of slots, as the node that gives them shows it. */
export interface MoveDocument {
  readonly src_proxy_address: string;
  readonly src_node_address: string;
  readonly dst_proxy_address: string;
  readonly dst_node_address: string;
}

/** A node as the broker's documents show it. */
export interface NodeDocument {
  readonly address: string;
  readonly proxy_address: string;
  readonly slots: readonly {
    readonly range_list: readonly (readonly [number, number])[];
    readonly tag: 'None' | { readonly Migrating?: MoveDocument };
  }[];
  readonly repl: {
    readonly role: 'master' | 'replica';
    readonly peers: readonly { readonly node_address: string; readonly proxy_address: string }[];
  };
}

/** A cluster as the broker shows it. */
export interface ClusterDocument {
  readonly name: string;
  readonly epoch: number;
  readonly nodes: readonly NodeDocument[];
}

/** The broker's document of a cluster. Fails when there is none. */
export async function clusterDocument(brokerUrl: string, name: string): Promise<ClusterDocument> {
  const answer = await askBroker(brokerUrl, 'GET', `/clusters/meta/${name}`);
  const { cluster } = (answer.json ?? {}) as { readonly cluster?: ClusterDocument | null };
  if (answer.status !== 200 || !cluster)
    throw new Error(`no cluster ${name}: ${answer.status} ${answer.text}`);
  return cluster;
}

/** The broker's global epoch. */
export async function brokerEpoch(brokerUrl: string): Promise<number> {
  const { status, text } = await askBroker(brokerUrl, 'GET', '/epoch');
  if (status !== 200) throw new Error(`no epoch: ${status} ${text}`);
  return Number(text);
}

/** Everything the broker knows, apart from reports that come and go. */
export async function brokerMetadata(brokerUrl: string): Promise<unknown> {
  return (await askBroker(brokerUrl, 'GET', '/metadata')).json;
}

/** The proxies that the broker has marked as failed. */
export async function failedProxies(brokerUrl: string): Promise<readonly string[]> {
  const { json } = await askBroker(brokerUrl, 'GET', '/proxies/failed/addresses');
  return (json as { readonly addresses: readonly string[] }).addresses;
}

/** Registers a proxy. Returns 200, or 409 if it was already registered. */
export async function registerProxy(brokerUrl: string, body: object): Promise<number> {
  const { status, text } = await askBroker(brokerUrl, 'POST', '/proxies/meta', body);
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
