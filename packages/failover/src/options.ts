import { hostname } from 'node:os';
import type { BrokerClient, BrokerTransportOptions } from '@undermoon/broker-api/client';
import { findBrokerAccess, type BrokerAccess } from '@undermoon/broker-api/internal/http';
import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import type { Clock, Logger, OptionInput, Random, TlsOptions } from '@undermoon/runtime';
import { isInstance, OptionValidator, silentLogger } from '@undermoon/runtime';
import {
  loadControlPassword,
  Secret,
  systemClock,
  systemRandom,
  TlsContext,
} from '@undermoon/runtime/node';
import { COORDINATOR_OPTIONS } from './core/option-table.ts';
import type { CoordinatorSettings, CoordinatorValues } from './core/settings.ts';
import { deriveSettings } from './core/settings.ts';
import { FailoverError } from './errors.ts';

/** Options of a coordinator. Settings that exist in undermoon 0.6.2 have the same defaults. */
export interface CoordinatorOptions
  extends OptionInput<typeof COORDINATOR_OPTIONS>, BrokerTransportOptions {
  /**
   * A client whose brokers and credentials the coordinator uses, such as `client` of an embedded broker, which needs no
   * port. It replaces `brokers`, `brokerToken`, `headers` and `dispatcher`. The coordinator does not close it.
   */
  readonly broker?: BrokerClient | undefined;
  /** TLS for connections to brokers and proxies. Default: disabled. */
  readonly tls?: TlsOptions;
  /** Default: no logging. */
  readonly logger?: Logger;
  /** Replaces the system clock and timers, for tests. */
  readonly clock?: Clock;
  /** Replaces the source of jitter, for tests. */
  readonly random?: Random;
}

/** Options with every default filled in. */
export interface ResolvedOptions
  extends Omit<CoordinatorValues, 'brokerToken' | 'controlPassword'>, BrokerTransportOptions {
  /** Taken from the `broker` option, or `null` without it. */
  readonly clientAccess: BrokerAccess | null;
  readonly brokerToken: Secret | null;
  readonly controlPassword: Secret | null;
  readonly tls: TlsContext;
  readonly settings: CoordinatorSettings;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
}

const REPORTER_ID = /^[A-Za-z0-9._:@[\]-]{1,128}$/;

/** Returns the default of `reporterId`. Two coordinators on one host cannot share a metrics address. */
export function getDefaultReporterId(metricsAddress: string | null): string {
  const host = hostname().replaceAll(/[^\w.-]/g, '-');
  return metricsAddress === null ? host : `${host}@${metricsAddress}`;
}

export const validator: OptionValidator<NodeAddress> = new OptionValidator(
  (message) => new FailoverError('INVALID_OPTION', message),
  parseNodeAddress,
);

/** Validates options and applies defaults. Throws INVALID_OPTION with the name of the invalid option. */
export function resolveOptions(options: CoordinatorOptions): ResolvedOptions {
  const values = validator.resolve(COORDINATOR_OPTIONS, options, {
    broker: 0,
    tls: 0,
    logger: 0,
    clock: ['now', 'monotonicMs', 'after'],
    random: ['next'],
    headers: 0,
    dispatcher: 0,
  });
  const { reporterId } = values;
  if (reporterId !== null && !REPORTER_ID.test(reporterId)) {
    const message = `reporterId: expected 1 to 128 letters, digits or . _ : @ [ ] -, got ${JSON.stringify(reporterId)}`;
    throw new FailoverError('INVALID_OPTION', message);
  }
  return {
    ...values,
    ...resolveSecurity(values, options),
    clientAccess: resolveClientAccess(options),
    headers: options.headers,
    dispatcher: options.dispatcher,
    settings: deriveSettings(values),
    logger: options.logger ?? silentLogger,
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
  };
}

function resolveClientAccess(options: CoordinatorOptions): BrokerAccess | null {
  if (options.broker === undefined) return null;
  for (const name of ['brokers', 'brokerToken', 'headers', 'dispatcher'] as const) {
    if (options[name] !== undefined)
      throw new FailoverError('INVALID_OPTION', `${name}: remove it, because broker replaces it`);
  }
  const access = findBrokerAccess(options.broker);
  if (access !== null) return access;
  const message =
    'broker: expected broker.client or a result of createBrokerClient(), of the same undermoon version. For addresses, use brokers';
  throw new FailoverError('INVALID_OPTION', message);
}

function resolveSecurity(
  { brokerToken, controlPassword }: CoordinatorValues,
  options: CoordinatorOptions,
): Pick<ResolvedOptions, 'brokerToken' | 'controlPassword' | 'tls'> {
  const { logger } = options;
  try {
    return {
      brokerToken: brokerToken === null ? null : new Secret(brokerToken, logger),
      controlPassword:
        controlPassword === null ? null : loadControlPassword(controlPassword, logger),
      tls: new TlsContext(options.tls, logger),
    };
  } catch (error) {
    if (!isInstance(error, Error)) throw error;
    throw new FailoverError('INVALID_OPTION', error.message, error);
  }
}
