import { COORDINATOR_OPTIONS } from '@undermoon/failover/internal';
import {
  TLS_SETTINGS,
  toSettings,
  listTlsRequirements,
  type ProgramWithRules,
  type SettingRequirement,
  type ValuesOf,
  type SettingsOf,
} from '@undermoon/settings';

/** Settings that do not map directly to a library option. */
const OWN_SETTINGS = {
  address: {
    type: 'string',
    group: 'Addresses',
    default: null,
    unset: 'none',
    doc: 'Listen address in undermoon 0.6. No port is opened. As in 0.6, it is the name in failure reports unless `reporter_id` is set.',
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
export const COORDINATOR_SETTINGS: SettingsOf<typeof COORDINATOR_OPTIONS> &
  typeof OWN_SETTINGS &
  typeof TLS_SETTINGS = {
  ...toSettings(COORDINATOR_OPTIONS),
  ...OWN_SETTINGS,
  ...TLS_SETTINGS,
};

type Values = ValuesOf<typeof COORDINATOR_SETTINGS>;

const REQUIREMENTS: readonly SettingRequirement<typeof COORDINATOR_SETTINGS>[] = [
  {
    names: ['mass_failure_min'],
    isMet: (values) => values.mass_failure_percent < 100,
    otherwise: 'while mass_failure_percent is 100',
  },
  {
    names: ['tls_auth_clients'],
    isMet: () => false,
    otherwise: 'on a coordinator, which accepts no TLS connections',
  },
  ...listTlsRequirements((values: Values) =>
    values.broker_address.some((url) => url.startsWith('https:')),
  ),
];

/** The definition of the `undermoon-coordinator` command. */
export const COORDINATOR_PROGRAM: ProgramWithRules<typeof COORDINATOR_SETTINGS> = {
  name: 'undermoon-coordinator',
  summary:
    'Detects failed proxies, requests failovers from the broker and pushes metadata to the proxies.',
  fileName: 'coordinator.toml',
  settings: COORDINATOR_SETTINGS,
  requirements: REQUIREMENTS,
  obsolete: [],
  examples: [
    'undermoon-coordinator --broker-address 10.0.0.1:7799 --reporter-id coordinator-1',
    'undermoon-coordinator coordinator.toml',
  ],
  commonSettings: {
    broker_address: 'Broker addresses.',
    metrics_address: 'Listen address for /health and /metrics.',
    reporter_id: 'Name in failure reports. Must be unique per coordinator.',
    broker_token_file: 'File with an admin token of the broker.',
    control_password_file: 'File with the control password of the proxies.',
    failure_timeout_ms: 'Time until a silent proxy is failed over.',
    disable_failover: 'Report failures, but never request a failover.',
    tls_ca_file: 'CA certificates (PEM). Enables TLS.',
  },
  describeNextStep:
    () => `This coordinator configures proxies and fails them over. For that, it needs a broker at ${COORDINATOR_OPTIONS.brokers.default.join(',')}. Next, do one of these:

  Start a broker there:
    undermoon-broker
  Use another broker:
    undermoon-coordinator --broker-address <host:port>
  Try a complete cluster on this machine:
    undermoon up`,
};
