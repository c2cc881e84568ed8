import { getControlPort, HOST_PORTS } from '@undermoon/cluster-meta';

/** The ports that the services listen on, at the machine's address. Further Redis servers follow `firstRedis`. */
export const PORTS: Readonly<Record<keyof typeof HOST_PORTS | 'proxyControl', number>> = {
  ...HOST_PORTS,
  proxyControl: getControlPort(HOST_PORTS.proxy),
};

/** Where a machine keeps its configuration, credentials and programs. */
export const PATHS = {
  config: '/etc/undermoon',
  units: '/etc/systemd/system',
  releases: '/opt/undermoon',
  command: '/usr/local/bin/undermoon',
  state: '/etc/undermoon/machine.json',
  cli: '/etc/undermoon/cli.conf',
  redisWrapper: '/etc/undermoon/redis-wrapper.sh',
  backupKey: '/etc/undermoon/backup.key',
  backupCa: '/etc/undermoon/backup-ca.crt',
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

/** The broker's limit for one proxy. */
export const SERVERS_MAX = 64;

/** Returns how many machines run etcd, a broker and a coordinator: enough to outlast as many failures as the data. */
export function countControlMachines(replicas: number): number {
  return replicas < 2 ? 3 : 5;
}

export function listRedisPorts(servers: number): number[] {
  return Array.from({ length: servers }, (_, index) => PORTS.firstRedis + index);
}

/** systemd creates the directory whenever the server starts. `port` can be a placeholder. */
export function getRedisSocketPath(port: number | string): string {
  return `/run/undermoon-redis-${port}/redis.sock`;
}

export function listRedisUnits(servers: number): string[] {
  return listRedisPorts(servers).map((port) => `undermoon-redis@${port}.service`);
}

export function listDataUnits(servers: number): string[] {
  return [...listRedisUnits(servers), 'undermoon-proxy.service'];
}

/** With `DynamicUser`, systemd keeps each directory in /var/lib/private and links to it. */
export function listDataDirectories(servers: number): string[] {
  return ['etcd', 'broker', ...listRedisPorts(servers).map((port) => `redis-${port}`)].flatMap(
    (name) => [`/var/lib/undermoon-${name}`, `/var/lib/private/undermoon-${name}`],
  );
}

/** In the order in which they start. */
export const CONTROL_SERVICES = ['etcd', 'broker', 'coordinator'] as const;
export type ControlService = (typeof CONTROL_SERVICES)[number];

/** How long a machine that has shut down keeps its place by default. */
export const REBOOT_GRACE_MINUTES = 10;
