/** How a program reaches a cluster. */
interface ClientSetup {
  /** With several, a client can start while one proxy is down. */
  readonly seeds: readonly { readonly host: string; readonly port: number }[];
  /** Where the program reads the password, so that the code contains no secret. `null` if there is none. */
  readonly password: { readonly file: string } | { readonly variable: string } | null;
  /** `null` without TLS. */
  readonly caFile: string | null;
  /** The seeds are standalone ports, of which a client takes the first. */
  readonly isStandalone?: boolean;
  /** The seeds are Sentinel ports, which know the cluster under this name. */
  readonly masterName?: string | undefined;
}

type ClientCode = Record<'ioredis' | 'node-redis' | 'redis-py', string[]>;

/** Returns the pieces that the code for every kind of port shares. */
function formatPieces({ seeds, password, caFile }: ClientSetup) {
  // A JSON string is also a valid literal in JavaScript and Python.
  const ca = JSON.stringify(caFile);
  const isFile = password !== null && 'file' in password;
  const source = password && JSON.stringify(isFile ? password.file : password.variable);
  const imports = isFile || caFile ? 'import { readFileSync } from "node:fs"; ' : '';
  const read = isFile ? `readFileSync(${source}, "utf8")` : `process.env[${source}]`;
  const reads = [
    source && `const password = ${read};`,
    caFile && `const ca = readFileSync(${ca});`,
  ];
  const pythonReads = [
    source && !isFile ? 'import os' : null,
    source && `password = ${isFile ? `open(${source}).read()` : `os.environ[${source}]`}`,
  ];
  const pythonLogin = `${source ? ', password=password' : ''}${caFile ? `, ssl=True, ssl_ca_certs=${ca}` : ''}`;
  const listOptions = (tls: string): string[] => compact([source && 'password', caFile && tls]);
  const nodes = seeds.map(({ host, port }) => `{ host: "${host}", port: ${port} }`);
  return { source, ca, imports, reads, pythonReads, pythonLogin, listOptions, nodes };
}

/** Returns, for each client library, the lines of a program that leave a connected client in the variable `client`. */
export function formatClientCode(setup: ClientSetup): ClientCode {
  if (setup.masterName !== undefined) return formatSentinelCode(setup, setup.masterName);
  const { seeds, caFile } = setup;
  const { source, imports, reads, pythonReads, pythonLogin, listOptions, nodes } =
    formatPieces(setup);
  const [first] = seeds;
  if (setup.isStandalone === true && first !== undefined) {
    const address = `host: "${first.host}", port: ${first.port}`;
    const socket = `socket: { ${address}${caFile ? ', tls: true, ca' : ''} }`;
    return {
      ioredis: compact([
        `${imports}import { Redis } from "ioredis";`,
        ...reads,
        `const client = new Redis({ ${[address, ...listOptions('tls: { ca }')].join(', ')} });`,
      ]),
      'node-redis': compact([
        `${imports}import { createClient } from "redis";`,
        ...reads,
        `const client = await createClient({ ${socket}${source ? ', password' : ''} }).connect();`,
      ]),
      'redis-py': compact([
        'from redis import Redis',
        ...pythonReads,
        `client = Redis("${first.host}", ${first.port}${pythonLogin})`,
      ]),
    };
  }
  const pythonNodes = seeds.map(({ host, port }) => `ClusterNode("${host}", ${port})`);
  const formatOptions = (tls: string): string | null =>
    (source || caFile) && `{ ${listOptions(tls).join(', ')} }`;
  const options = formatOptions('tls: { ca }');
  const defaults = formatOptions('socket: { tls: true, ca }');
  return {
    ioredis: compact([
      `${imports}import { Cluster } from "ioredis";`,
      ...reads,
      `const client = new Cluster([${nodes.join(', ')}]${options ? `, { redisOptions: ${options} }` : ''});`,
    ]),
    'node-redis': compact([
      `${imports}import { createCluster } from "redis";`,
      ...reads,
      `const rootNodes = [${nodes.map((node) => `{ socket: ${node} }`).join(', ')}];`,
      `const client = await createCluster({ rootNodes${defaults ? `, defaults: ${defaults}` : ''} }).connect();`,
    ]),
    'redis-py': compact([
      'from redis.cluster import ClusterNode, RedisCluster',
      ...pythonReads,
      `client = RedisCluster(startup_nodes=[${pythonNodes.join(', ')}]${pythonLogin})`,
    ]),
  };
}

function formatSentinelCode(setup: ClientSetup, masterName: string): ClientCode {
  const { seeds, caFile } = setup;
  const { source, ca, imports, reads, pythonReads, pythonLogin, listOptions, nodes } =
    formatPieces(setup);
  const name = JSON.stringify(masterName);
  const tls = 'tls: { ca }, sentinelTLS: { ca }, enableTLSForSentinelMode: true';
  const socket = 'socket: { tls: true, ca }';
  const nodeOptions = compact([
    caFile && `sentinelClientOptions: { ${socket} }`,
    (source || caFile) && `nodeClientOptions: { ${listOptions(socket).join(', ')} }`,
  ]);
  const addresses = seeds.map(({ host, port }) => `("${host}", ${port})`);
  const pythonTls = caFile ? `, "ssl": True, "ssl_ca_certs": ${ca}` : '';
  return {
    ioredis: compact([
      `${imports}import { Redis } from "ioredis";`,
      ...reads,
      `const sentinels = [${nodes.join(', ')}];`,
      `const client = new Redis({ ${[`name: ${name}`, 'sentinels', ...listOptions(tls)].join(', ')} });`,
    ]),
    'node-redis': compact([
      `${imports}import { createSentinel } from "redis";`,
      ...reads,
      `const sentinelRootNodes = [${nodes.join(', ')}];`,
      `const client = createSentinel({ ${[`name: ${name}`, 'sentinelRootNodes', ...nodeOptions].join(', ')} });`,
      'await client.on("error", console.error).connect();',
    ]),
    'redis-py': compact([
      'from redis import Sentinel',
      ...pythonReads,
      `sentinel = Sentinel([${addresses.join(', ')}], sentinel_kwargs={"socket_timeout": 1, "retry": None${pythonTls}})`,
      `client = sentinel.master_for(${name}${pythonLogin})`,
    ]),
  };
}

function compact(lines: readonly (string | null)[]): string[] {
  return lines.filter((line) => line !== null);
}
