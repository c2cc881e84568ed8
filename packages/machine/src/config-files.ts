// The configuration and the credentials of a machine, as pure functions of its state.
import {
  CLIENT_PORTS,
  deriveRedisSettings,
  deriveSyncSettings,
  formatRedisConfig,
  OUTPUT_LIMIT_SETTING,
  REDIS_WRAPPER,
} from '@undermoon/cluster-meta';

import type { ManagedFile } from './host.ts';
import { getRedisSocketPath, PATHS, PORTS } from './layout.ts';
import { listAccepted, type MachineState } from './state.ts';

type Settings = Readonly<Record<string, string | number | boolean>>;

/** The files that running programs reload, except for the certificates. */
export function renderCredentials(state: MachineState): ManagedFile[] {
  const authorities = listAccepted(state, 'authorities');
  const secrets = listAccepted(state, 'secrets');
  const list = (name: 'controlPassword' | 'redisPassword' | 'brokerToken'): string =>
    secrets.map((each) => `${each[name]}\n`).join('');
  const rules = secrets.map(({ redisPassword }) => `>${redisPassword}`).join(' ');
  const login = `user default on ${rules} ~* &* +@all\nmasterauth ${secrets[0].redisPassword}\n`;
  return [
    { path: PATHS.ca, text: authorities.map(({ ca }) => ca.cert).join('') },
    { path: PATHS.etcdCa, text: authorities.map(({ etcdCa }) => etcdCa.cert).join('') },
    { path: PATHS.password, text: `${state.bundle.password}\n`, group: 'undermoon' },
    { path: PATHS.controlPassword, text: list('controlPassword'), group: 'undermoon' },
    { path: PATHS.redisPassword, text: list('redisPassword'), group: 'undermoon' },
    { path: PATHS.redisLogin, text: login, group: 'undermoon' },
    { path: PATHS.brokerToken, text: list('brokerToken'), group: 'undermoon-control' },
    { path: PATHS.cli, text: renderCliDefaults(state), group: 'root' },
  ];
}

/** The brokers' addresses, starting with the machine's own. */
export function listBrokers({
  address,
  controlMachines,
}: Pick<MachineState, 'address' | 'controlMachines'>): string[] {
  return controlMachines
    .toSorted((a, b) => Number(b === address) - Number(a === address))
    .map((host) => `${host}:${PORTS.broker}`);
}

/** The settings that the cluster stores, because they change when a smaller machine joins. */
export function getMemorySettings(maxMemoryBytes: number): Record<string, string> {
  const outputLimit = deriveSyncSettings(maxMemoryBytes)[OUTPUT_LIMIT_SETTING] ?? '';
  return { maxmemory: String(maxMemoryBytes), [OUTPUT_LIMIT_SETTING]: outputLimit };
}

export function getPeerUrl(address: string): string {
  return `https://${address}:${PORTS.etcdPeer}`;
}

function renderCliDefaults(state: MachineState): string {
  const own = formatVariables('UNDERMOON_', {
    status_proxies: [...new Set([state.address, ...state.controlMachines])]
      .map((host) => `${host}:${PORTS.proxy}`)
      .join(),
    installation: 'machines',
    broker: listBrokers(state).join(),
    broker_token_file: PATHS.brokerToken,
    control_password_file: PATHS.controlPassword,
    backend_password_file: PATHS.redisPassword,
    backend_tls: true,
    tls_ca_file: PATHS.ca,
    backup_key_file: PATHS.backupKey,
    engine: state.engine.file,
  });
  return own + formatVariables('', (state.backup ?? state.standby)?.env ?? {});
}

/** The files that the services read when they start. */
export function renderConfigs(state: MachineState): ManagedFile[] {
  const at = (port: number): string => `${state.address}:${port}`;
  const renderProgram = (name: 'proxy' | 'broker' | 'coordinator', own: Settings): ManagedFile => {
    const variables = formatVariables('UNDERMOON_', {
      ...(name === 'coordinator' ? { reporter_id: state.address } : { address: at(PORTS[name]) }),
      metrics_address: at(PORTS[`${name}Metrics`]),
      control_password_file: PATHS.controlPassword,
      watchdog_timeout_ms: 60_000,
      tls_mode: 'require',
      tls_ca_file: PATHS.ca,
      tls_cert_file: PATHS.certificate,
      tls_key_file: PATHS.certificate,
      ...own,
    });
    return toConfigFile(name, variables);
  };
  const files = [
    { path: '/etc/sysctl.d/60-undermoon.conf', text: 'vm.overcommit_memory = 1\n' },
    { path: PATHS.redisWrapper, text: REDIS_WRAPPER },
    toConfigFile('redis', renderRedis(state)),
    renderProgram('proxy', {
      ...Object.fromEntries(CLIENT_PORTS.map((name) => [`${name}_address`, at(PORTS[name])])),
      ready_address: at(PORTS.ready),
      thread_number: state.size.threads,
      password_file: PATHS.password,
      backend_password_file: PATHS.redisPassword,
      backend_tls: true,
      backend_socket_path: getRedisSocketPath('{port}'),
    }),
  ];
  if (state.etcdPeers === undefined) return files;
  // Each service uses only the one below it on the same machine, so replacing a machine changes no other.
  return [
    ...files,
    toConfigFile('etcd', renderEtcd(state)),
    renderProgram('broker', {
      token_file: PATHS.brokerToken,
      audit_file: '/var/lib/undermoon-broker/audit.log',
      installation: 'machines',
      storage_type: 'etcd',
      etcd_endpoints: at(PORTS.etcd),
      etcd_tls: true,
      etcd_ca_file: PATHS.etcdCa,
      etcd_cert_file: PATHS.etcdCertificate,
      etcd_key_file: PATHS.etcdCertificate,
    }),
    renderProgram('coordinator', {
      broker_address: at(PORTS.broker),
      broker_token_file: PATHS.brokerToken,
    }),
  ];
}

function renderRedis({ address, size }: MachineState): string {
  return `bind ${address}
port 0
unixsocketperm 660
tls-replication yes
tls-auth-clients no
tls-ca-cert-file ${PATHS.ca}
tls-cert-file ${PATHS.certificate}
tls-key-file ${PATHS.certificate}
maxmemory ${size.maxMemoryBytes}
${formatRedisConfig(deriveRedisSettings({ maxMemoryBytes: size.maxMemoryBytes }))}
include ${PATHS.redisLogin}
# A pattern, because Redis then accepts that the file does not exist.
include ${PATHS.config}/redis.local.con[f]
`;
}

function renderEtcd({ address, etcdPeers = [], bootstrapsEtcd }: MachineState): string {
  const tls = {
    client_cert_auth: true,
    trusted_ca_file: PATHS.etcdCa,
    cert_file: PATHS.etcdCertificate,
    key_file: PATHS.etcdCertificate,
  };
  const own = formatVariables('ETCD_', {
    name: address,
    data_dir: PATHS.etcdData,
    listen_client_urls: `https://${address}:${PORTS.etcd}`,
    advertise_client_urls: `https://${address}:${PORTS.etcd}`,
    listen_peer_urls: getPeerUrl(address),
    initial_advertise_peer_urls: getPeerUrl(address),
    initial_cluster: etcdPeers.map((peer) => `${peer}=${getPeerUrl(peer)}`).join(),
    initial_cluster_state: bootstrapsEtcd === true ? 'new' : 'existing',
    // A failover may have to wait for an election in etcd. Such an election does not change the leading broker.
    heartbeat_interval: 50,
    election_timeout: 400,
    pre_vote: true,
    auto_compaction_retention: '1h',
    ...tls,
  });
  return own + formatVariables('ETCD_PEER_', tls);
}

function toConfigFile(name: string, text: string): ManagedFile {
  const header = `# Generated by undermoon. Put your changes in ${name}.local.conf.\n`;
  return { path: `${PATHS.config}/${name}.conf`, text: header + text };
}

function formatVariables(prefix: string, settings: Settings): string {
  return Object.entries(settings)
    .map(([name, value]) => `${prefix}${name.toUpperCase()}='${value}'\n`)
    .join('');
}
