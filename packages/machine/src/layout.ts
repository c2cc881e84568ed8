/** The ports that the services listen on, at the machine's address. */
export const PORTS = {
  proxy: 6001,
  standalone: 6002,
  proxyControl: 16_001,
  firstRedis: 7001,
  secondRedis: 7002,
  broker: 7799,
  etcd: 2379,
  etcdPeer: 2380,
  proxyMetrics: 9299,
  coordinatorMetrics: 9699,
  brokerMetrics: 9799,
} as const;

/** Where a machine keeps its configuration, credentials and programs. */
export const PATHS = {
  config: '/etc/undermoon',
  units: '/etc/systemd/system',
  releases: '/opt/undermoon',
  state: '/etc/undermoon/machine.json',
  cli: '/etc/undermoon/cli.conf',
  backupKey: '/etc/undermoon/backup.key',
  ca: '/etc/undermoon/ca.crt',
  certificate: '/etc/undermoon/credentials/machine.pem',
  password: '/etc/undermoon/credentials/password',
  controlPassword: '/etc/undermoon/credentials/control-password',
  redisPassword: '/etc/undermoon/credentials/redis-password',
  redisLogin: '/etc/undermoon/credentials/redis.conf',
  brokerToken: '/etc/undermoon/control/broker-token',
  etcdCa: '/etc/undermoon/control/etcd-ca.crt',
  etcdCertificate: '/etc/undermoon/control/etcd.pem',
  etcdData: '/var/lib/undermoon-etcd/data',
} as const;

/** The number of machines that run etcd, a broker and a coordinator. */
export const CONTROL_MACHINES = 3;

export const REDIS_PORTS: readonly number[] = [PORTS.firstRedis, PORTS.secondRedis];
export const REDIS_UNITS: readonly string[] = REDIS_PORTS.map(
  (port) => `undermoon-redis@${port}.service`,
);
export const DATA_UNITS: readonly string[] = [...REDIS_UNITS, 'undermoon-proxy.service'];

/** With `DynamicUser`, systemd keeps each directory in /var/lib/private and links to it. */
export const DATA_DIRECTORIES: readonly string[] = [
  'etcd',
  'broker',
  ...REDIS_PORTS.map((port) => `redis-${port}`),
].flatMap((name) => [`/var/lib/undermoon-${name}`, `/var/lib/private/undermoon-${name}`]);

/** In the order in which they start. */
export const CONTROL_SERVICES = ['etcd', 'broker', 'coordinator'] as const;
export type ControlService = (typeof CONTROL_SERVICES)[number];
