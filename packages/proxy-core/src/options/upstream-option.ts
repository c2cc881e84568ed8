import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import type { RedisCredentials } from '@undermoon/resp/node';
import { findUnknownOption, parseRedisUrl } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';

/**
 * Existing Redis or Valkey servers to serve, without a broker. Each is given as
 * `redis://[[user]:password@]host[:port][/database]`, or `rediss://` for TLS, as a string or a `URL`. `valkey://` and
 * `valkeys://` mean the same. Percent-encode special characters in the
 * user name and password. A URL without a login uses that of the first URL, or else
 * `backendUsername` and `backendPassword`. Clients need the same login, unless they have their own.
 * A database other than 0 limits the proxy to that database, which clients must select.
 *
 * Several URLs, in an array or separated by commas, are cluster seeds if the servers have cluster mode
 * enabled, and shards otherwise.
 */
export type UpstreamOption =
  | string
  | URL
  | readonly (string | URL)[]
  | {
      /** Independent servers that share the keys by hash slot. Their number and order decide where each key is. */
      readonly shards: readonly (string | URL)[];
    }
  | {
      /** Nodes of a Redis Cluster. The others are discovered. */
      readonly cluster: readonly (string | URL)[];
    }
  | {
      /**
       * Sentinels (default port 26379). The others are discovered. The login in these URLs is for the Sentinels; the
       * servers get `backendUsername` and `backendPassword`. The scheme and the database apply to the servers too.
       */
      readonly sentinel: readonly (string | URL)[];
      /** The name of the master in `sentinel monitor`. */
      readonly name: string;
    };

/** The result of the `upstreamCredentials` callback. */
export interface UpstreamCredentials {
  /** Default: `backendUsername`, or the default user. */
  readonly username?: string | undefined;
  readonly password: string;
  /**
   * When the password expires, in Unix milliseconds. It is renewed halfway there. Default: it is renewed every minute.
   */
  readonly expiresAt?: number | undefined;
}

/** Returns the login for the upstream servers. `signal` is aborted after 10 seconds, or when the proxy closes. */
export type UpstreamCredentialsProvider = (context: {
  readonly signal: AbortSignal;
}) => UpstreamCredentials | Promise<UpstreamCredentials>;

/** One URL of the `upstream` option. */
export interface UpstreamSeed {
  readonly address: NodeAddress;
  readonly credentials: RedisCredentials | null;
  /** The URL without its login, for errors and logs. */
  readonly url: string;
}

/**
 * The validated `upstream` option. It is plain data, so that it can be sent to other threads. The kind 'detect' stands
 * for bare URLs, whose servers tell at startup whether they are a cluster.
 */
export type Upstream = {
  readonly seeds: readonly UpstreamSeed[];
  readonly usesTls: boolean;
  /** The database in the URLs. Unless it is 0, the proxy serves no other. */
  readonly database: number;
} & (
  | { readonly kind: 'detect' | 'shards' | 'cluster' }
  | { readonly kind: 'sentinel'; readonly name: string }
);

const LIST_KINDS = ['shards', 'cluster', 'sentinel'] as const;
const FORMS =
  'expected a URL, [URL], { shards: [URL] }, { cluster: [URL] } or { sentinel: [URL], name }';
/** Matches a comma before another URL. Any other comma belongs to a password. */
const URL_SEPARATOR = /,(?=\s*(?:redis|valkey)s?:\/\/)/i;
const SERVER_PORT = 6379;
const SENTINEL_PORT = 26_379;
const URLS_MAX = 1024;

/** Options that have a meaning only in a cluster that a broker manages. */
const BROKER_OPTIONS: ReadonlySet<string> = new Set([
  'activeRedirection',
  'allowUnauthenticatedControl',
  'announceReplicaAddress',
  'clientHost',
  'controlPassword',
  'controlPasswordFile',
  'defaultRedirectionAddress',
  'replicaAddress',
  'sentinelAddress',
  'singleNodeAddress',
  'standaloneAddress',
]);

/**
 * Validates the `upstream` option, and that the other options can be combined with it.
 * @throws ProxyError INVALID_OPTION. The message never contains a password.
 */
export function resolveUpstream(input: { readonly upstream?: unknown }): Upstream | null {
  if (input.upstream === undefined && 'upstream' in input) {
    throw invalid(
      'got undefined. Pass a URL such as redis://127.0.0.1:6379. For a node of an undermoon cluster, omit it or pass null',
    );
  }
  if (input.upstream === undefined || input.upstream === null) return null;
  for (const [name, value] of Object.entries(input)) {
    if (!BROKER_OPTIONS.has(name) || !value) continue;
    const text = `${name}: cannot be combined with upstream, because it applies only to a cluster that a broker manages. With upstream, all clients connect to address.`;
    throw new ProxyError('INVALID_OPTION', text);
  }
  return parseUpstream(input.upstream);
}

/** Returns the login in the URL of a server, or else in the first URL, or `null`. */
export function findServerCredentials(
  { kind, seeds }: Upstream,
  address?: NodeAddress,
): RedisCredentials | null {
  // The logins in those URLs are for the Sentinels, not for the servers.
  if (kind === 'sentinel') return null;
  return (
    seeds.find((seed) => seed.address === address)?.credentials ?? seeds[0]?.credentials ?? null
  );
}

function parseUpstream(value: unknown): Upstream {
  if (typeof value === 'string' || value instanceof URL || Array.isArray(value)) {
    return { kind: 'detect', ...parseUrls([value].flat(), SERVER_PORT) };
  }
  if (typeof value !== 'object' || value === null) throw invalid(FORMS);
  const unknown = findUnknownOption(value, [...LIST_KINDS, 'name'], 'upstream');
  if (unknown !== null) throw new ProxyError('INVALID_OPTION', unknown);
  const fields = new Map<string, unknown>(Object.entries(value));
  const [kind, otherKind] = LIST_KINDS.filter((key) => fields.get(key) !== undefined);
  const urls = fields.get(kind ?? '');
  const name = fields.get('name');
  if (kind === undefined || otherKind !== undefined || !Array.isArray(urls)) throw invalid(FORMS);
  if (kind !== 'sentinel') {
    if (name !== undefined) throw invalid('name applies only to sentinel');
    return { kind, ...parseUrls(urls, SERVER_PORT) };
  }
  if (typeof name !== 'string' || !/^\S+$/.test(name)) {
    throw invalid('sentinel requires name, the name of the master in "sentinel monitor"');
  }
  return { kind, name, ...parseUrls(urls, SENTINEL_PORT) };
}

function parseUrls(list: readonly unknown[], defaultPort: number): Omit<Upstream, 'kind'> {
  const urls = list.flatMap((item) =>
    typeof item === 'string' ? item.split(URL_SEPARATOR) : item instanceof URL ? item.href : item,
  );
  const parsed = urls.map((url, i) =>
    parseUrl(url, defaultPort, urls.length === 1 ? 'the URL' : `URL ${i + 1}`),
  );
  const [first] = parsed;
  if (first === undefined || parsed.length > URLS_MAX)
    throw invalid(`expected 1 to ${URLS_MAX} URLs`);
  const { usesTls, database } = first;
  if (parsed.some((other) => other.usesTls !== usesTls || other.database !== database)) {
    throw invalid('all URLs must have the same scheme and database');
  }
  const seeds = parsed.map(({ seed }) => seed);
  const repeated = seeds.find(
    (seed) => seeds.find(({ address }) => address === seed.address) !== seed,
  );
  if (repeated !== undefined) throw invalid(`${repeated.address} is listed twice`);
  return { seeds, usesTls, database };
}

function parseUrl(
  text: unknown,
  defaultPort: number,
  label: string,
): { seed: UpstreamSeed; usesTls: boolean; database: number } {
  const parsed = parseRedisUrl(typeof text === 'string' ? text : '');
  if (!parsed.ok) throw invalid(`${label} is invalid: ${parsed.message}.`);
  const { scheme, usesTls, host, port, username, password, database, masterName } = parsed.value;
  if (masterName !== null) {
    throw invalid(
      `${label} names a master. Give the Sentinels as redis:// URLs, and the name in { sentinel, name } or upstream_sentinel_name.`,
    );
  }
  const address = parseNodeAddress(`${host}:${port ?? defaultPort}`);
  if (address === null) throw invalid(`${label} is invalid: its host is no name or IP address.`);
  // Some clients read `redis://text@host` as a password, others as a user name.
  if (username !== null && password === null) {
    throw invalid(
      `${label} has a user name but no password. Write :password@ or user:password@, or use backendUsername.`,
    );
  }
  const credentials = password === null ? null : { username, password };
  return {
    seed: { address, credentials, url: `${scheme}://${address}` },
    usesTls,
    database: database ?? 0,
  };
}

function invalid(reason: string): ProxyError {
  return new ProxyError('INVALID_OPTION', `upstream: ${reason}`);
}
