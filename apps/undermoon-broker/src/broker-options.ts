import type { BrokerOptions } from '@undermoon/broker-core';
import { createConsole } from '@undermoon/console';
import { toSecretSource, toTlsOptions, type SettingValues } from '@undermoon/settings';

import type { BROKER_SETTINGS } from './settings.ts';
import { toStorageOptions } from './storage-choice.ts';

type BrokerSettings = SettingValues<typeof BROKER_SETTINGS>;

/** Converts the command's settings to options for `createBroker`. */
export function toBrokerOptions(values: BrokerSettings): BrokerOptions {
  return {
    address: values.address,
    metricsAddress: values.metrics_address,
    console: values.console ? createConsole() : null,
    token: toSecretSource(values, 'token'),
    controlPassword: toSecretSource(values, 'control_password'),
    allowUnauthenticatedControl: values.allow_unauthenticated_control,
    tls: toTlsOptions(values),
    replicaAddresses: values.replica_addresses,
    syncMetaInterval: values.sync_meta_interval,
    ...toStorageOptions(values),
    failureTtl: values.failure_ttl,
    failureQuorum: values.failure_quorum,
    enableOrderedProxy: values.enable_ordered_proxy,
    migrationLimit: values.migration_limit,
    hostMigrationLimit: values.host_migration_limit,
    compressionStrategy: values.compression_strategy,
    migrationMaxMigrationTime: values.migration_max_migration_time,
    migrationMaxBlockingTime: values.migration_max_blocking_time,
    migrationScanInterval: values.migration_scan_interval,
    migrationScanCount: values.migration_scan_count,
    ...(values.audit_file === null ? {} : { auditFile: values.audit_file }),
    auditFileBytesMax: values.audit_file_bytes,
    auditFilesMax: values.audit_files,
    requestTimeoutMs: values.request_timeout_ms,
    shutdownDelayMs: values.shutdown_delay_ms,
    connectionsMax: values.connections_max,
    watchersMax: values.watchers_max,
  };
}
