import { hostname } from 'node:os';
import type { BrokerTransportOptions } from '@undermoon/broker-api/client';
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
import type { CoordinatorNotice } from './core/notice.ts';
import { COORDINATOR_OPTIONS } from './core/option-table.ts';
import type { CoordinatorSettings, CoordinatorValues } from './core/settings.ts';
import { deriveSettings } from './core/settings.ts';
import { FailoverError } from './errors.ts';

/** Options of a coordinator. Settings that exist in undermoon 0.6.2 have the same defaults. */
export interface CoordinatorOptions
  extends OptionInput<typeof COORDINATOR_OPTIONS>, BrokerTransportOptions {
  /** TLS for connections to brokers and proxies. Default: disabled. */
  readonly tls?: TlsOptions;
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
export interface ResolvedOptions
  extends Omit<CoordinatorValues, 'brokerToken' | 'controlPassword'>, BrokerTransportOptions {
  readonly brokerToken: Secret | null;
  readonly controlPassword: Secret | null;
  readonly tls: TlsContext;
  readonly settings: CoordinatorSettings;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
  readonly onEvent: (notice: CoordinatorNotice) => void;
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
    tls: 0,
    logger: 0,
    clock: ['now', 'monotonicMs', 'after'],
    random: ['next'],
    onEvent: 'function',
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
    headers: options.headers,
    dispatcher: options.dispatcher,
    settings: deriveSettings(values),
    logger: options.logger ?? silentLogger,
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
    onEvent: options.onEvent ?? (() => undefined),
  };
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
