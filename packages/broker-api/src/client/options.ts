import { findUnknownOption, isInstance, redactUrl, type TlsOptions } from '@undermoon/runtime';
import { Secret, TlsContext, type SecretSource } from '@undermoon/runtime/node';
import type { Dispatcher } from 'undici';
import type { MassFailure } from '../contract/failures.ts';
import { BROKER_ADDRESS_FORMS, parseBrokerAddress } from '../payloads/broker-address.ts';
import { BrokerClientError } from './errors.ts';

/** HTTP headers by name. */
export type BrokerHeaders = Readonly<Record<string, string>>;

/** Options for reaching a broker behind a gateway or inside another application. */
export interface BrokerTransportOptions {
  /**
   * Headers for every request, or a function that returns them for each request. `token` replaces an `Authorization`
   * header. If the function throws, the request fails with BROKER_UNREACHABLE.
   */
  readonly headers?: BrokerHeaders | (() => BrokerHeaders | Promise<BrokerHeaders>) | undefined;
  /**
   * An undici dispatcher that sends the requests, such as a `ProxyAgent`. It uses its own certificates and connection
   * limits. The caller closes it.
   */
  readonly dispatcher?: Dispatcher | undefined;
}

/** Options for `createBrokerClient`. */
export interface BrokerClientOptions extends BrokerTransportOptions {
  /**
   * Broker addresses in order of preference, as a URL such as `https://example.com/redis`, or as `host:port`, which
   * follows the mode of `tls`. May be empty until `setBrokers` is called.
   */
  readonly brokers: readonly string[];
  /** Timeout for connecting and receiving a complete response. Defaults to 5,000. */
  readonly timeoutMs?: number;
  /** Requests gzip-compressed responses. Defaults to `true`. Compressed responses are always accepted. */
  readonly acceptGzip?: boolean;
  /** Maximum response size, both before and after decompression. Defaults to 256 MiB. */
  readonly responseBytesMax?: number;
  /** Maximum number of connections per broker. Defaults to 16. */
  readonly connectionsMax?: number;
  /** Bearer token sent with every request. By default none is sent. */
  readonly token?: SecretSource | Secret | null | undefined;
  /** The CA that verifies brokers, and the client certificate. By default, `https` trusts the public CAs. */
  readonly tls?: TlsOptions | TlsContext | undefined;
  /** Returns this client's reporter ID. It is sent with every request, so that the broker can count live reporters. */
  readonly reporterId?: () => string;
  /** Returns the mass failure that has suspended this client's reports, or `null`. Sent with every request. */
  readonly massFailure?: () => MassFailure | null;
  /** Returns the proxies that a coordinator does not reach at the moment. They are sent with every request. */
  readonly unreachableProxies?: () => readonly string[];
}

/** Client options with defaults applied. */
export interface ResolvedClientOptions {
  readonly brokers: readonly string[];
  readonly timeoutMs: number;
  readonly acceptGzip: boolean;
  readonly responseBytesMax: number;
  readonly connectionsMax: number;
  readonly token: Secret | null;
  readonly tls: TlsContext;
  readonly reporterId: (() => string) | null;
  readonly massFailure: () => MassFailure | null;
  readonly unreachableProxies: () => readonly string[];
  readonly headers: () => BrokerHeaders | Promise<BrokerHeaders>;
  readonly dispatcher: Dispatcher | null;
}

const OPTION_NAMES = Object.keys({
  brokers: 0,
  timeoutMs: 0,
  acceptGzip: 0,
  responseBytesMax: 0,
  connectionsMax: 0,
  token: 0,
  tls: 0,
  reporterId: 0,
  massFailure: 0,
  unreachableProxies: 0,
  headers: 0,
  dispatcher: 0,
} satisfies Record<keyof BrokerClientOptions, 0>);

/** Applies defaults. Throws INVALID_OPTION naming the invalid option. */
export function resolveClientOptions(options: BrokerClientOptions): ResolvedClientOptions {
  const unknown = findUnknownOption(options, OPTION_NAMES);
  if (unknown !== null) throw invalidOption(unknown);
  const { headers = {}, dispatcher = null } = options;
  if (dispatcher !== null && typeof dispatcher.request !== 'function') {
    throw invalidOption('dispatcher: expected an undici Dispatcher, such as an Agent');
  }
  if (typeof headers !== 'function') checkHeaders(headers);
  return {
    brokers: checkBrokers(options.brokers),
    timeoutMs: requirePositive('timeoutMs', options.timeoutMs ?? 5000),
    acceptGzip: options.acceptGzip ?? true,
    responseBytesMax: requirePositive(
      'responseBytesMax',
      options.responseBytesMax ?? 256 * 1024 * 1024,
    ),
    connectionsMax: requirePositive('connectionsMax', options.connectionsMax ?? 16),
    ...loadCredentials(options),
    headers: typeof headers === 'function' ? headers : () => headers,
    dispatcher,
    reporterId: options.reporterId ?? null,
    massFailure: options.massFailure ?? (() => null),
    unreachableProxies: options.unreachableProxies ?? (() => []),
  };
}

/** Returns the addresses in their normal form. Throws INVALID_OPTION naming a malformed one. */
export function checkBrokers(brokers: readonly string[]): readonly string[] {
  if (typeof brokers?.map !== 'function')
    throw invalidOption('brokers: expected an array of addresses');
  return brokers.map((broker) => {
    const address = parseBrokerAddress(broker);
    if (address !== null) return address;
    const shown = JSON.stringify(redactUrl(broker));
    throw invalidOption(`brokers: expected ${BROKER_ADDRESS_FORMS}, got ${shown}`);
  });
}

function loadCredentials({
  token = null,
  tls,
}: BrokerClientOptions): Pick<ResolvedClientOptions, 'token' | 'tls'> {
  try {
    return {
      token: token === null || token instanceof Secret ? token : new Secret(token),
      tls: tls instanceof TlsContext ? tls : new TlsContext(tls),
    };
  } catch (cause) {
    if (!isInstance(cause, Error)) throw cause;
    throw new BrokerClientError('INVALID_OPTION', cause.message, { cause });
  }
}

// A `Headers` or `Map` object has no properties, so its entries would be dropped silently.
function checkHeaders(headers: BrokerHeaders): void {
  if (typeof headers !== 'object' || headers === null || Symbol.iterator in headers)
    throw invalidOption('headers: expected a plain object');
  for (const [name, value] of Object.entries(headers)) {
    if (typeof value !== 'string') throw invalidOption(`headers.${name}: expected a string`);
  }
}

function invalidOption(message: string): BrokerClientError {
  return new BrokerClientError('INVALID_OPTION', message);
}

function requirePositive(name: string, value: number): number {
  if (Number.isInteger(value) && value > 0) return value;
  throw invalidOption(`${name}: expected a positive integer, got ${value}`);
}
