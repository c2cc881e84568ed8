import { err, ok, type Outcome } from './outcome.ts';

/** The parts of a Redis URL. */
export interface RedisUrl {
  /** In lowercase, such as `rediss`. */
  readonly scheme: string;
  readonly usesTls: boolean;
  /** An IPv6 address has its brackets. */
  readonly host: string;
  /** `null` if the URL has none, and likewise below. */
  readonly port: number | null;
  readonly username: string | null;
  readonly password: string | null;
  readonly database: number | null;
  /** The name of the master in a `redis+sentinel://` URL. */
  readonly masterName: string | null;
}

type UrlOutcome<T> = Outcome<T, 'INVALID_URL'>;
type Parameters = Record<'db' | 'username' | 'password', string>;

const SCHEME = /^((?:redis|valkey)(s)?(\+sentinel)?):$/;
const FORM =
  'expected redis://[[user]:password@]host[:port][/database], or rediss:// for TLS. Percent-encode special characters in the password';

/**
 * Parses `redis://[[user]:password@]host[:port][/database]`, `rediss://` for TLS, or `redis[s]+sentinel://…/master-name`.
 * `valkey` is the same as `redis`. As in redis-py and ioredis, the query may have `db`, `username` and `password`.
 * Errors do not quote the text: in a malformed URL, any part may be the password.
 */
export function parseRedisUrl(text: string): Outcome<RedisUrl, 'INVALID_URL'> {
  const url = URL.canParse(text) ? new URL(text) : null;
  const [, scheme, tls, sentinel] = SCHEME.exec(url?.protocol ?? '') ?? [];
  const path = (sentinel ? /^\/([^/@]+)\/?$/ : /^(?:\/(\d*)\/?)?$/).exec(url?.pathname ?? '');
  if (!url?.hostname || scheme === undefined || path === null || url.href.includes('#'))
    return invalid(FORM);
  const parameters = readParameters(url, sentinel ? '' : (path[1] ?? ''));
  if (!parameters.ok) return parameters;
  const { db, username, password } = parameters.value;
  if (!/^\d{0,9}$/.test(db)) return invalid('the database must be a number');
  return ok({
    scheme,
    usesTls: tls !== undefined,
    host: url.hostname,
    port: url.port === '' ? null : Number(url.port),
    username: username || null,
    password: password || null,
    database: db === '' ? null : Number(db),
    masterName: sentinel ? (path[1] ?? null) : null,
  });
}

function readParameters(url: URL, db: string): UrlOutcome<Parameters> {
  let values: Parameters;
  try {
    const username = decodeURIComponent(url.username);
    values = { db, username, password: decodeURIComponent(url.password) };
  } catch {
    return invalid('its login has invalid percent-encoding. Write "%" as "%25"');
  }
  for (const [name, value] of url.searchParams) {
    if (name !== 'db' && name !== 'username' && name !== 'password') {
      const mayBeSecret = /@|password/i.test(url.search) || !/^\w+$/.test(name) || value === '';
      const shown = mayBeSecret ? 'a parameter' : `the parameter "${name}"`;
      return invalid(`${shown} is not supported; the query may have db, username and password`);
    }
    if (values[name] !== '' && values[name] !== value)
      return invalid(`it has two different values for ${name}`);
    values[name] = value;
  }
  return ok(values);
}

function invalid(reason: string): UrlOutcome<never> {
  return err('INVALID_URL', reason);
}
