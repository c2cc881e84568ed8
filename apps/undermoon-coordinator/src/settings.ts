import { parseBrokerAddress } from '@undermoon/failover';
import {
  METRICS_SETTINGS,
  secretFileSetting,
  TLS_SETTINGS,
  type Program,
} from '@undermoon/settings';

const OWN_SETTINGS = {
  address: {
    type: 'address',
    group: 'Addresses',
    default: '127.0.0.1:6699',
    isListener: true,
    doc: 'Listen address for admin commands. Port 0 selects a free port.',
  },
  broker_address: {
    type: 'list',
    group: 'Addresses',
    default: ['127.0.0.1:7799'],
    parseUrl: (text: string): string | null => parseBrokerAddress(text),
    doc: 'Broker addresses, in order of preference. Each is a URL, which may have a path, or `host:port`, which follows `tls_mode`. If empty, the coordinator waits for `CONFIG SET brokers`.',
  },
  reporter_id: {
    type: 'string',
    group: 'Addresses',
    default: null,
    unset: 'the value of `address`',
    isEmptyAllowed: false,
    doc: 'Name used in failure reports. Must be unique per coordinator.',
  },
  sessions_max: {
    type: 'int',
    group: 'Addresses',
    default: 1000,
    min: 1,
    unit: 'connections',
    doc: 'Maximum number of concurrent connections to `address`.',
  },
  session_idle_ms: {
    type: 'int',
    group: 'Addresses',
    default: 300_000,
    min: 1,
    max: 2_147_483_647,
    unit: 'milliseconds',
    doc: 'Idle timeout for connections to `address`.',
  },
  control_password: {
    type: 'string',
    group: 'Security',
    default: null,
    unset: 'none',
    secret: true,
    isEmptyAllowed: false,
    doc: 'The `control_password` of the proxies. It is also the password of `address`.',
  },
  broker_token: {
    type: 'string',
    group: 'Security',
    default: null,
    unset: 'none',
    secret: true,
    hasFlag: false,
    isEmptyAllowed: false,
    doc: 'A broker token with the role `admin`. Without `control_password`, it is also the password of `address`.',
  },
  allow_unauthenticated_control: {
    type: 'bool',
    group: 'Security',
    default: false,
    doc: 'Allow an `address` beyond loopback without `control_password` or `broker_token`, as in undermoon 0.6. Anyone who can connect can then redirect the coordinator to another broker.',
  },
  proxy_timeout: {
    type: 'int',
    group: 'Proxies',
    default: 2,
    min: 1,
    max: 3600,
    unit: 'seconds',
    doc: 'Timeout for connecting to a proxy and for each command.',
  },
  broker_timeout_ms: {
    type: 'int',
    group: 'Brokers',
    default: 3000,
    min: 1,
    unit: 'milliseconds',
    doc: 'Timeout for each request to a broker.',
  },
  auto_recover_epochs: {
    type: 'bool',
    group: 'Brokers',
    default: false,
    doc: 'Trigger metadata recovery when proxies have newer metadata than the broker, for example after a restore. If disabled, the mismatch is only logged. A broker with file storage recovers at startup regardless.',
  },
  watch_broker: {
    type: 'bool',
    group: 'Brokers',
    default: true,
    doc: 'Watch the broker for changes and push them to the proxies immediately. A broker without watch support is polled every `tick_ms`.',
  },
  pushes_max: {
    type: 'int',
    group: 'Proxies',
    default: 32,
    min: 1,
    max: 10_000,
    unit: 'proxies',
    doc: 'Maximum number of concurrent metadata pushes to proxies.',
  },
  enable_compression: {
    type: 'bool',
    group: 'Brokers',
    default: false,
    doc: 'Compress metadata that is fetched from the broker and pushed to proxies.',
  },
  disable_failover: {
    type: 'bool',
    group: 'Failover',
    default: false,
    doc: 'Detect and report failures, but never request a failover.',
  },
  tick_ms: {
    type: 'int',
    group: 'Failover',
    default: 1000,
    min: 20,
    max: 60_000,
    unit: 'milliseconds',
    doc: 'Interval for polling the broker. Proxies are probed five times per interval, or per `lease_ms` or `proxy_down_ms` if that is shorter.',
  },
  proxy_down_ms: {
    type: 'int',
    group: 'Failover',
    default: 1200,
    min: 20,
    max: 86_400_000,
    unit: 'milliseconds',
    doc: 'Time that a proxy may leave probes unanswered before it is failed over. Half of this applies if it refuses connections.',
  },
  redis_down_ms: {
    type: 'int',
    group: 'Failover',
    default: 1000,
    min: 0,
    max: 86_400_000,
    unit: 'milliseconds',
    doc: 'Time that a Redis master may be down while its proxy is reachable, before its replica is promoted. Ten times this applies if it accepts connections but does not reply. 0 disables this.',
  },
  lease_ms: {
    type: 'int',
    group: 'Failover',
    default: 1000,
    min: 0,
    max: 60_000,
    unit: 'milliseconds',
    doc: "Duration of the lease that a master gets from its replica's proxy. A failover from an unreachable proxy waits for it to expire. Use the same value for all coordinators. 0 disables leases and the protection against split brain, as in undermoon 0.6.",
  },
  return_after_ms: {
    type: 'int',
    group: 'Failover',
    default: 10_000,
    min: 0,
    max: 86_400_000,
    unit: 'milliseconds',
    doc: 'Time that a failed proxy and its Redis servers must stay healthy before they are reused. It increases after repeated failures. With 0, the proxy must be registered again manually.',
  },
  balance_roles: {
    type: 'bool',
    group: 'Failover',
    default: true,
    doc: 'Move masters back to their proxies after a failover, once the replicas are in sync.',
  },
  mass_failure_percent: {
    type: 'int',
    group: 'Failover',
    default: 50,
    min: 1,
    max: 100,
    unit: 'percent',
    doc: 'Circuit breaker threshold. While a larger share of the proxies is unreachable, the coordinator itself may be partitioned, so it fails over only proxies whose partner responds. Dead spares do not count. 100 disables it.',
  },
  mass_failure_min: {
    type: 'int',
    group: 'Failover',
    default: 4,
    min: 1,
    unit: 'proxies',
    doc: 'Minimum number of failing proxies that trips the circuit breaker. Fewer are reported as long as another proxy is reachable.',
  },
  thread_number: {
    type: 'int',
    group: 'Process',
    default: 4,
    min: 1,
    max: 1024,
    unit: 'threads',
    withoutEffect: true,
    doc: 'Number of worker threads in undermoon 0.6. The coordinator now uses a single event loop.',
  },
} as const;

/** The coordinator's settings. Those inherited from undermoon 0.6 keep their names, units and defaults. */
export const COORDINATOR_SETTINGS: typeof OWN_SETTINGS &
  typeof METRICS_SETTINGS &
  typeof TLS_SETTINGS &
  Record<'control_password_file' | 'broker_token_file', ReturnType<typeof secretFileSetting>> = {
  ...OWN_SETTINGS,
  ...METRICS_SETTINGS,
  control_password_file: secretFileSetting('control_password', 'Security'),
  broker_token_file: secretFileSetting('broker_token', 'Security'),
  ...TLS_SETTINGS,
};

/** The definition of the `undermoon-coordinator` command. */
export const COORDINATOR_PROGRAM: Program<typeof COORDINATOR_SETTINGS> = {
  name: 'undermoon-coordinator',
  summary:
    'Detects failed proxies, requests failovers from the broker and pushes metadata to the proxies.',
  fileName: 'coordinator.toml',
  settings: COORDINATOR_SETTINGS,
  obsolete: [],
  examples: [
    'undermoon-coordinator --broker-address 10.0.0.1:7799 --reporter-id coordinator-1',
    'undermoon-coordinator coordinator.toml',
  ],
  commonSettings: {
    broker_address: 'Broker addresses.',
    address: 'Listen address for admin commands.',
    reporter_id: 'Name in failure reports. Must be unique per coordinator.',
    broker_token_file: 'File with an admin token of the broker.',
    control_password_file: 'File with the control password of the proxies.',
    proxy_down_ms: 'Time until a proxy counts as down.',
    disable_failover: 'Report failures, but never request a failover.',
    tls_ca_file: 'CA certificates (PEM). Enables TLS.',
  },
  describeNextStep:
    () => `This coordinator does nothing until it reaches a broker at ${OWN_SETTINGS.broker_address.default.join(',')}. Next, do one of these:

  Start a broker there:
    undermoon-broker
  Use another broker:
    undermoon-coordinator --broker-address <host:port>
  Try a complete cluster on this machine:
    undermoon up`,
};
