import type { MassFailure } from '../payloads/failovers.ts';

/** Options for `createBrokerClient`. */
export interface BrokerClientOptions {
  /** Broker addresses as `host:port`, in order of preference. May be empty until `setBrokers` is called. */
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
  readonly token?: string | null;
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
  readonly token: string | null;
  readonly reporterId: (() => string) | null;
  readonly massFailure: () => MassFailure | null;
}

/** Applies defaults. Throws a `RangeError` that names the invalid option. */
export function resolveClientOptions(options: BrokerClientOptions): ResolvedClientOptions {
  return {
    brokers: checkBrokers(options.brokers),
    timeoutMs: requirePositive('timeoutMs', options.timeoutMs ?? 5000),
    acceptGzip: options.acceptGzip ?? true,
    responseBytesMax: requirePositive(
      'responseBytesMax',
      options.responseBytesMax ?? 256 * 1024 * 1024,
    ),
    connectionsMax: requirePositive('connectionsMax', options.connectionsMax ?? 16),
    token: options.token ?? null,
    reporterId: options.reporterId ?? null,
    massFailure: options.massFailure ?? (() => null),
  };
}

/** Returns a copy of the list. Throws a `RangeError` naming an entry that is not `host:port`. */
export function checkBrokers(brokers: readonly string[]): readonly string[] {
  for (const broker of brokers) {
    const port = Number(broker.slice(broker.lastIndexOf(':') + 1));
    const isAddress = /^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):\d{1,5}$/.test(broker);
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
