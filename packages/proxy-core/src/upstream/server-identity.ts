// Helpers for the control connections to upstream servers: opening them, asking a server what it is, and explaining
// failures to the operator.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { getOrCreate } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import { PROXY_OPTIONS } from '../options/option-table.ts';
import { findServerCredentials } from '../options/upstream-option.ts';
import type { ControlClientOptions } from '../sockets/connector.ts';
import type { SourceContext } from './topology-source.ts';
import { removeTag } from '../routing/address-tag.ts';
import { DEFAULT_DATABASES } from '../protocol/served-databases.ts';

const REPLY_BYTES_MAX = 16 * 2 ** 20;

/** What a server says about itself. */
interface ServerIdentity {
  /** `standalone`, `cluster` or `sentinel`. */
  readonly mode: string;
  readonly isMaster: boolean;
}

type Failure = Extract<ControlResult, { ok: false }>;

/** Creates a control connection to an upstream server, by default with the login of the data path. */
export function createUpstreamClient(
  { upstream, options, servers }: SourceContext,
  tagged: NodeAddress,
  overrides: Partial<ControlClientOptions> = {},
): RedisControlClient {
  // Addresses in a routing table can have a tag, which only tells connections to the same host and port apart.
  const address = removeTag(tagged);
  return servers.createClient({
    address,
    credentials: findServerCredentials(upstream, address) ?? servers.credentials,
    clock: options.clock,
    connectTimeoutMs: options.backendConnectTimeoutMs,
    commandTimeoutMs: options.backendTimeoutMs,
    replyBytesMax: REPLY_BYTES_MAX,
    ...overrides,
  });
}

/** One control connection per server, created on first use. */
export class UpstreamClients {
  readonly #clients = new Map<NodeAddress, RedisControlClient>();
  readonly #create: (address: NodeAddress) => RedisControlClient;

  constructor(context: SourceContext, overrides: Partial<ControlClientOptions> = {}) {
    this.#create = (address) => createUpstreamClient(context, address, overrides);
  }

  get(address: NodeAddress): RedisControlClient {
    return getOrCreate(this.#clients, address, () => this.#create(address));
  }

  /** Closes the connections to all other servers. */
  retain(kept: readonly NodeAddress[]): void {
    for (const [address, client] of this.#clients) {
      if (kept.includes(address)) continue;
      client.destroy();
      this.#clients.delete(address);
    }
  }
}

/** Uses HELLO, which every ACL user may run, unlike INFO and ROLE. Servers before Redis 6 are sent INFO. */
export async function fetchIdentity(
  client: RedisControlClient,
): Promise<ControlResult<ServerIdentity>> {
  const hello = await client.call(['HELLO', '2']);
  if (hello.ok) {
    const fields = parseFields(hello.value);
    const mode = fields.get('mode') ?? 'standalone';
    return { ok: true, value: { mode, isMaster: fields.get('role') === 'master' } };
  }
  if (!hello.message.startsWith('ERR unknown')) return hello;
  const info = await client.call(['INFO']);
  if (!info.ok) return info;
  const text = getReplyText(info.value) ?? '';
  // Valkey calls the field server_mode.
  const mode = /^(?:redis|server)_mode:(\w+)/m.exec(text)?.[1] ?? 'standalone';
  return { ok: true, value: { mode, isMaster: /^role:master/m.test(text) } };
}

/** Checks that the server has the database. Database 0 needs no command, which some services reject. */
export async function selectDatabase(
  client: RedisControlClient,
  database: number,
): Promise<ControlResult<unknown>> {
  return database === 0 ? { ok: true, value: null } : client.call(['SELECT', `${database}`]);
}

/**
 * Finds the number of databases by a binary search with SELECT, because managed services reject CONFIG GET.
 * @returns `null` if the server does not tell.
 */
export async function countDatabases(client: RedisControlClient): Promise<number | null> {
  const { max } = PROXY_OPTIONS.databases;
  // The highest database that is known to exist, and the lowest that is taken not to.
  let [present, absent] = [0, max + 1];
  // These two settle the usual case.
  const guesses = [DEFAULT_DATABASES - 1, DEFAULT_DATABASES];
  while (absent - present > 1) {
    const database =
      guesses.find((each) => each > present && each < absent) ?? (present + absent) >> 1;
    const reply = await selectDatabase(client, database);
    if (reply.ok) present = database;
    else if (reply.message.includes('out of range')) absent = database;
    else return null;
  }
  // Kvrocks accepts any number.
  return absent > max ? null : absent;
}

/** Parses a flat array of names and values. Values that are not text become empty. */
export function parseFields(reply: RespValue): ReadonlyMap<string, string> {
  const texts = listTexts(reply);
  return new Map(texts.flatMap((name, i) => (i % 2 === 0 ? [[name, texts[i + 1] ?? '']] : [])));
}

/** Returns the items of an array reply as text, or none for another reply. */
export function listTexts(reply: RespValue): readonly string[] {
  return reply.type === 'array' ? reply.items.map((item) => getReplyText(item) ?? '') : [];
}

/**
 * Formats the cause of a failure and its likely fix.
 * @param login Where the login for this connection is configured.
 */
export function describeFailure(
  { code, message }: Failure,
  login = 'redis://user:password@host, or backend_username and backend_password (for the command, UNDERMOON_BACKEND_PASSWORD)',
): string {
  const cause = message.replace(/[.\s]+$/, '');
  if (code === 'AUTH_REFUSED' || cause.startsWith('NOAUTH')) {
    const text = cause.startsWith('NOAUTH') ? 'authentication required' : cause;
    return `${text}. Check the login: ${login}.`;
  }
  if (cause.startsWith('ERR No such master')) return `${cause}. SENTINEL MASTERS lists the names.`;
  if (code === 'ERROR_REPLY') return `${cause}.`;
  if (/certificate|altnames/i.test(cause)) {
    return `${cause}. Check tls_ca_file and tls_server_name, and tls_client_cert_file if the server requires a client certificate.`;
  }
  if (code === 'CONNECT_REFUSED') return `${cause}. Check that the server is running.`;
  return `${cause}. Check the host and port, and whether the server uses TLS (rediss://) or not (redis://).`;
}

/** Creates the error of `listen`, from one problem per URL. */
export function createUnavailableError(problems: readonly string[]): ProxyError {
  return new ProxyError('UPSTREAM_UNAVAILABLE', `Cannot use upstream ${problems.join('\n')}`);
}
