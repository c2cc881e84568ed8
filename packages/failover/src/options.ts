import type { BrokerTransportOptions } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getAddressHost, parseNodeAddress } from '@undermoon/cluster-meta';
import type { Clock, Logger, Random, TlsOptions } from '@undermoon/runtime';
import { findLoggerError, findUnknownOption, silentLogger } from '@undermoon/runtime';
import type { SecretSource } from '@undermoon/runtime/node';
import {
  isLoopbackHost,
  loadControlPassword,
  Secret,
  systemClock,
  systemRandom,
  TlsContext,
} from '@undermoon/runtime/node';
import type { CoordinatorNotice } from './core/notice.ts';
import type { CoordinatorSettings } from './core/settings.ts';
import { DEFAULT_SETTINGS } from './core/settings.ts';
import { FailoverError } from './errors.ts';

/** Options of a coordinator. Settings that exist in undermoon 0.6.2 have the same defaults. */
export interface CoordinatorOptions extends BrokerTransportOptions {
  /** Listen address of the admin port, `host:port`. Port 0 picks a free port. Default `127.0.0.1:6699`. */
  readonly address?: string;
  /** Serves `GET /metrics` at this `host:port`, without authentication or TLS. Default: none. */
  readonly metricsAddress?: string | null;
  /**
   * Brokers, the preferred one first. Each is a URL such as `https://example.com/redis`, or `host:port`, which follows
   * the mode of `tls`. May be empty until `CONFIG SET brokers`. Default `127.0.0.1:7799`.
   */
  readonly brokers?: readonly string[];
  /** Name in failure reports; every coordinator needs its own. Default: the address. */
  readonly reporterId?: string;
  /** Timeout for connecting to a proxy and for each reply. Probes time out before `proxyDownMs`. Default 2000. */
  readonly proxyTimeoutMs?: number;
  /** Timeout for one broker request. Default 3000. */
  readonly brokerTimeoutMs?: number;
  /** A broker token with the role `admin`. Without `controlPassword`, it also protects the admin port. Default: none. */
  readonly brokerToken?: SecretSource | null;
  /** The `controlPassword` of the proxies, and the password of the admin port. Default: none. */
  readonly controlPassword?: SecretSource | null;
  /** Allows an `address` beyond loopback although the admin port has no password. Default false. */
  readonly allowUnauthenticatedControl?: boolean;
  /** TLS for the admin port, and for connections to brokers and proxies. Default: disabled. */
  readonly tls?: TlsOptions;
  /** Send SETCLUSTER compressed, and ask the broker for compressed documents. Default false. */
  readonly enableCompression?: boolean;
  /** Detect and report, but never ask for a failover. Default false. */
  readonly disableFailover?: boolean;
  /** Ask the broker to raise its epoch when proxies are ahead of it. Default false: only the alarm is raised. */
  readonly autoRecoverEpochs?: boolean;
  /** Long-poll the broker for changes and push them immediately, if it supports that. Default true. */
  readonly watchBroker?: boolean;
  /**
   * Interval for polling the broker and inspecting proxies. Proxies are probed five times per interval, or per
   * `leaseMs` or `proxyDownMs` if that is shorter. Default 1000.
   */
  readonly tickMs?: number;
  /**
   * How long a proxy may leave probes unanswered before it is reported. Half of this applies if it refuses
   * connections. Default 1200.
   */
  readonly proxyDownMs?: number;
  /**
   * While more than this fraction of the proxies is unreachable, only those whose partner responds are reported. Dead
   * spares do not count. 1 disables this circuit breaker. Default 0.5.
   */
  readonly massFailureRatio?: number;
  /** With fewer failing proxies than this, the circuit breaker opens only if no proxy responds. Default 4. */
  readonly massFailureMin?: number;
  /**
   * How long a Redis master may be down before it is failed over. Ten times this applies if it accepts connections
   * but does not reply. 0 disables this. Default 1000.
   */
  readonly redisDownMs?: number;
  /**
   * The duration of the lease that a master gets from its replica's proxy. Use the same value for all coordinators. 0
   * disables leases and with them the protection against split brain, as in undermoon 0.6. Default 1000.
   */
  readonly leaseMs?: number;
  /**
   * How long a failed proxy and its Redis servers must be healthy before it is registered again; longer if it is
   * flapping. 0 requires manual registration. Default 10,000.
   */
  readonly returnAfterMs?: number;
  /** Move masters back to proxies that lost them in a failover, if the broker checks replica sync. Default true. */
  readonly balanceRoles?: boolean;
  /** Maximum number of concurrent metadata pushes. Default 32. */
  readonly pushesMax?: number;
  /** Maximum number of connections to the admin port. Default 1000. */
  readonly sessionsMax?: number;
  /** Idle timeout for connections to the admin port. Default 300,000. */
  readonly sessionIdleMs?: number;
  /** The version reported by HELLO and INFO. Default `unknown`. */
  readonly version?: string;
  /** Default: no logging. */
  readonly logger?: Logger;
  /** Replaces the system clock and timers, for tests. */
  readonly clock?: Clock;
  /** Replaces the source of jitter, for tests. */
  readonly random?: Random;
  /** Called for each notice, in addition to its log line. Must not throw. */
  readonly onEvent?: (notice: CoordinatorNotice) => void;
}

/** Options with every default filled in. */
export interface ResolvedOptions extends BrokerTransportOptions {
  readonly address: NodeAddress;
  readonly metricsAddress: string | null;
  readonly brokers: readonly string[];
  readonly reporterId: string | null;
  readonly proxyTimeoutMs: number;
  readonly brokerTimeoutMs: number;
  readonly brokerToken: Secret | null;
  readonly controlPassword: Secret | null;
  readonly tls: TlsContext;
  readonly enableCompression: boolean;
  readonly settings: CoordinatorSettings;
  readonly sessionsMax: number;
  readonly sessionIdleMs: number;
  readonly version: string;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
  readonly onEvent: (notice: CoordinatorNotice) => void;
}

const OPTION_NAMES = Object.keys({
  address: 0,
  metricsAddress: 0,
  brokers: 0,
  reporterId: 0,
  proxyTimeoutMs: 0,
  brokerTimeoutMs: 0,
  brokerToken: 0,
  controlPassword: 0,
  allowUnauthenticatedControl: 0,
  tls: 0,
  enableCompression: 0,
  disableFailover: 0,
  autoRecoverEpochs: 0,
  watchBroker: 0,
  tickMs: 0,
  proxyDownMs: 0,
  massFailureRatio: 0,
  massFailureMin: 0,
  redisDownMs: 0,
  leaseMs: 0,
  returnAfterMs: 0,
  balanceRoles: 0,
  pushesMax: 0,
  sessionsMax: 0,
  sessionIdleMs: 0,
  version: 0,
  logger: 0,
  clock: 0,
  random: 0,
  onEvent: 0,
  headers: 0,
  dispatcher: 0,
} satisfies Record<keyof CoordinatorOptions, 0>);

const REPORTER_ID = /^[A-Za-z0-9._:@[\]-]{1,128}$/;

/** Validates options and applies defaults. Throws INVALID_OPTION with the name of the invalid option. */
export function resolveOptions(options: CoordinatorOptions): ResolvedOptions {
  const error = findUnknownOption(options, OPTION_NAMES) ?? findLoggerError(options.logger);
  if (error !== null) throw new FailoverError('INVALID_OPTION', error);
  const address = parseNodeAddress(options.address ?? '127.0.0.1:6699');
  if (address === null) throw invalid('address', options.address, 'host:port');
  const { metricsAddress = null } = options;
  if (metricsAddress !== null && parseNodeAddress(metricsAddress) === null) {
    throw invalid('metricsAddress', metricsAddress, 'host:port');
  }
  const reporterId = options.reporterId ?? null;
  if (reporterId !== null && !REPORTER_ID.test(reporterId)) {
    throw invalid('reporterId', reporterId, '1 to 128 letters, digits or . _ : @ [ ] -');
  }
  return {
    address,
    metricsAddress,
    brokers: options.brokers ?? ['127.0.0.1:7799'],
    headers: options.headers,
    dispatcher: options.dispatcher,
    reporterId,
    proxyTimeoutMs: requirePositiveInteger('proxyTimeoutMs', options.proxyTimeoutMs ?? 2000),
    brokerTimeoutMs: requirePositiveInteger('brokerTimeoutMs', options.brokerTimeoutMs ?? 3000),
    ...resolveSecurity(options, getAddressHost(address)),
    enableCompression: options.enableCompression ?? false,
    settings: resolveSettings(options),
    sessionsMax: requirePositiveInteger('sessionsMax', options.sessionsMax ?? 1000),
    sessionIdleMs: requirePositiveInteger('sessionIdleMs', options.sessionIdleMs ?? 300_000),
    version: options.version ?? 'unknown',
    logger: options.logger ?? silentLogger,
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
    onEvent: options.onEvent ?? (() => undefined),
  };
}

function resolveSecurity(
  options: CoordinatorOptions,
  host: string,
): Pick<ResolvedOptions, 'brokerToken' | 'controlPassword' | 'tls'> {
  const { brokerToken = null, controlPassword = null, logger } = options;
  if (brokerToken === '') throw invalid('brokerToken', '', 'a non-empty string');
  if (controlPassword === '') throw invalid('controlPassword', '', 'a non-empty string');
  const isOpen = brokerToken === null && controlPassword === null && !isLoopbackHost(host);
  if (isOpen && options.allowUnauthenticatedControl !== true) {
    throw new FailoverError(
      'INVALID_OPTION',
      `refusing to listen on ${host} without a password, because anyone who can connect could point the coordinator at another broker. ` +
        'Set control_password_file or UNDERMOON_CONTROL_PASSWORD, or listen on 127.0.0.1. ' +
        'For undermoon 0.6 on a trusted network, set allow_unauthenticated_control',
    );
  }
  try {
    const tls = new TlsContext(options.tls, logger);
    tls.checkCanAccept();
    return {
      brokerToken: brokerToken === null ? null : new Secret(brokerToken, logger),
      controlPassword:
        controlPassword === null ? null : loadControlPassword(controlPassword, logger),
      tls,
    };
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw new FailoverError('INVALID_OPTION', error.message, error);
  }
}

/** Options that are settings under the same name. */
type NumberOption = Exclude<keyof CoordinatorOptions & keyof CoordinatorSettings, 'tickMs'>;

function resolveSettings(options: CoordinatorOptions): CoordinatorSettings {
  const tickMs = requirePositiveInteger('tickMs', options.tickMs ?? DEFAULT_SETTINGS.tickMs);
  if (tickMs < 20) throw invalid('tickMs', tickMs, 'at least 20');
  const massFailureRatio = options.massFailureRatio ?? DEFAULT_SETTINGS.massFailureRatio;
  if (!(massFailureRatio > 0 && massFailureRatio <= 1)) {
    throw invalid('massFailureRatio', massFailureRatio, 'above 0, at most 1');
  }
  const number = (name: NumberOption, allowsZero = false): number => {
    const value = options[name] ?? DEFAULT_SETTINGS[name];
    return allowsZero && value === 0 ? 0 : requirePositiveInteger(name, value);
  };
  const proxyDownMs = number('proxyDownMs');
  const leaseMs = number('leaseMs', true);
  const probeIntervalMs = Math.min(tickMs, proxyDownMs, leaseMs === 0 ? Infinity : leaseMs) / 5;
  return {
    ...DEFAULT_SETTINGS,
    tickMs,
    proxyDownMs,
    leaseMs,
    probeIntervalMs,
    retryMs: probeIntervalMs,
    reportIntervalMs: 5 * tickMs,
    stallMs: Math.max(tickMs, 1000),
    backoffMinMs: tickMs,
    backoffMaxMs: 15 * tickMs,
    pushOrderWaitMs: tickMs / 5,
    massFailureRatio,
    massFailureMin: number('massFailureMin'),
    redisDownMs: number('redisDownMs', true),
    returnAfterMs: number('returnAfterMs', true),
    pushesMax: number('pushesMax'),
    isBalancing: options.balanceRoles ?? true,
    isWatching: options.watchBroker ?? true,
    isFailoverDisabled: options.disableFailover ?? false,
    isEpochRecoveryAutomatic: options.autoRecoverEpochs ?? false,
  };
}

function requirePositiveInteger(name: string, value: number): number {
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw invalid(name, value, 'a positive integer');
}

function invalid(name: string, value: unknown, expected: string): FailoverError {
  const shown = JSON.stringify(value) ?? 'undefined';
  return new FailoverError('INVALID_OPTION', `${name}: expected ${expected}, got ${shown}`);
}
