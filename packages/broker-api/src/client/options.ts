import type { TlsOptions } from '@undermoon/runtime';
import { Secret, TlsContext, type SecretSource } from '@undermoon/runtime/node';
import type { MassFailure } from '../payloads/failovers.ts';

/** Options for `createBrokerClient`. */
export interface BrokerClientOptions {
  /**
   * Broker addresses in order of preference, as `https://host:port`, `http://host:port`, or `host:port`, which follows
   * the mode of `tls`. May be empty until `setBrokers` is called.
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
}

/** Applies defaults. Throws a `RangeError` that names the invalid option, or an `Error` for an unusable file. */
export function resolveClientOptions(options: BrokerClientOptions): ResolvedClientOptions {
  const { token = null, tls } = options;
  return {
    brokers: checkBrokers(options.brokers),
    timeoutMs: requirePositive('timeoutMs', options.timeoutMs ?? 5000),
    acceptGzip: options.acceptGzip ?? true,
    responseBytesMax: requirePositive(
      'responseBytesMax',
      options.responseBytesMax ?? 256 * 1024 * 1024,
    ),
    connectionsMax: requirePositive('connectionsMax', options.connectionsMax ?? 16),
    token: token === null || token instanceof Secret ? token : new Secret(token),
    tls: tls instanceof TlsContext ? tls : new TlsContext(tls),
    reporterId: options.reporterId ?? null,
    massFailure: options.massFailure ?? (() => null),
  };
}

/** Returns a copy of the list. Throws a `RangeError` naming an entry that is not `[http[s]://]host:port`. */
export function checkBrokers(brokers: readonly string[]): readonly string[] {
  for (const broker of brokers) {
    const port = Number(broker.slice(broker.lastIndexOf(':') + 1));
    const isAddress = /^(https?:\/\/)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):\d{1,5}$/.test(broker);
    if (!isAddress || port < 1 || port > 65_535) {
      throw new RangeError(`brokers: ${JSON.stringify(broker)} is not "host:port"`);
    }
  }
  return [...brokers];
}

function requirePositive(name: string, value: number): number {
  if (Number.isInteger(value) && value > 0) return value;
  throw new RangeError(`${name}: expected a positive integer, got ${value}`);
}
