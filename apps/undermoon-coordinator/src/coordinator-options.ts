import type { CoordinatorOptions } from '@undermoon/failover';
import { toSecretSource, toTlsOptions, type SettingValues } from '@undermoon/settings';

import type { COORDINATOR_SETTINGS } from './settings.ts';

/** Options that the program supplies itself or leaves at their defaults. */
type Unset =
  | 'reporterId'
  | 'version'
  | 'logger'
  | 'clock'
  | 'random'
  | 'onEvent'
  | 'headers'
  | 'dispatcher';

/**
 * Converts the command's settings to options for `createCoordinator`. The return type makes an unmapped option a
 * compile error.
 */
export function toCoordinatorOptions(
  values: SettingValues<typeof COORDINATOR_SETTINGS>,
): CoordinatorOptions & Required<Omit<CoordinatorOptions, Unset>> {
  return {
    address: values.address,
    metricsAddress: values.metrics_address,
    brokers: values.broker_address,
    ...(values.reporter_id === null ? {} : { reporterId: values.reporter_id }),
    proxyTimeoutMs: values.proxy_timeout * 1000,
    brokerTimeoutMs: values.broker_timeout_ms,
    brokerToken: toSecretSource(values, 'broker_token'),
    controlPassword: toSecretSource(values, 'control_password'),
    allowUnauthenticatedControl: values.allow_unauthenticated_control,
    tls: toTlsOptions(values),
    watchBroker: values.watch_broker,
    enableCompression: values.enable_compression,
    disableFailover: values.disable_failover,
    autoRecoverEpochs: values.auto_recover_epochs,
    tickMs: values.tick_ms,
    proxyDownMs: values.proxy_down_ms,
    redisDownMs: values.redis_down_ms,
    leaseMs: values.lease_ms,
    returnAfterMs: values.return_after_ms,
    balanceRoles: values.balance_roles,
    pushesMax: values.pushes_max,
    sessionsMax: values.sessions_max,
    sessionIdleMs: values.session_idle_ms,
    massFailureRatio: values.mass_failure_percent / 100,
    massFailureMin: values.mass_failure_min,
  };
}
