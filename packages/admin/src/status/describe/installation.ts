// How an administrator starts, inspects and configures a component, in each kind of installation.

import { getAddressHost, parseNodeAddress } from '@undermoon/cluster-meta';
import { quoteForShell } from '@undermoon/runtime';

import type { Snapshot } from '../snapshot.ts';

/** Something that runs. `host` is a proxy together with its Redis servers. */
type Component =
  | 'host'
  | 'proxy'
  | 'redis'
  | 'broker'
  | 'coordinator'
  | 'etcd'
  | 'backup'
  | 'standby';

/** Returns the end of a sentence, as in ` with "docker compose start proxy-a"`, or `''` if no command is known. */
type Suffix = (component: Component, address?: string) => string;

/** What is known about an installation. Without a broker, that is at most its kind. */
export type InstallationState = Partial<
  Pick<Snapshot, 'installation' | 'proxies' | 'controlPlane' | 'shapes'>
>;

/** The parts of a fix that depend on the installation. */
export interface Instructions {
  readonly kind: 'manual' | 'up' | 'machines' | 'compose' | 'kubernetes';
  /** The directory of the `undermoon up` that runs the processes, if any. */
  readonly launcherDirectory?: string;
  readonly start: Suffix;
  readonly restart: Suffix;
  readonly log: Suffix;
  readonly configure: Suffix;
  /** The advice for a cluster that needs another server, as a clause. */
  readonly addSpare: (cluster?: Cluster) => string;
  /** The advice for a proxy that is in no cluster and will not return, as a clause. */
  readonly remove: (proxy: string) => string;
  /** The command line that runs the CLI. */
  readonly cli: string;
  /** How to edit the custom resource, as the end of a sentence. Empty outside Kubernetes. */
  readonly edit: string;
  /** Where to get the clients' password, as a clause. `findCa` is the same for the CA's certificate. */
  readonly findPassword: string;
  readonly findCa: string;
  /** Where the open file limit of a proxy is set. */
  readonly fileLimit: string;
  /** The command that shows the rules for connections between components, if one is known. */
  readonly showFirewall?: string;
  /** How to change the shape of a cluster. Like the next three, it returns the end of a sentence. */
  readonly scale: (cluster: Cluster, shape: { shards?: number; replicas?: number }) => string;
  readonly setMemory: (cluster: Cluster) => string;
  /** How to change a Redis setting that takes effect at once. */
  readonly setRedis: (cluster: Cluster, name: string) => string;
  /** How to change a Redis setting that needs a restart. */
  readonly reconfigureRedis: (cluster: Cluster) => string;
  /** How to get all processes to one version. Like `startBackup`, it returns a sentence. */
  readonly upgrade: (cluster: Cluster) => string;
  readonly startBackup: (cluster: Cluster) => string;
}

type Cluster = string | null;

const PROXY_ADD = 'proxy add <address> --redis <servers>';
/** The Redis settings that the operator manages, with their fields of the custom resource. */
const SPEC_FIELDS: Readonly<Record<string, string>> = {
  maxmemory: 'maxMemory',
  'maxmemory-policy': 'maxMemoryPolicy',
  save: 'persistence',
};

function describeManualSetup(state: InstallationState, cli = 'undermoon'): Instructions {
  return {
    kind: 'manual',
    start: () => '',
    restart: () => '',
    log: () => '',
    configure: () => '',
    addSpare: () => `add a spare with "${cli} ${PROXY_ADD}"`,
    remove: (proxy) => `unregister it with "${cli} proxy remove ${proxy}"`,
    cli,
    edit: '',
    findPassword: 'it is the setting password of the proxies, or that of an ACL user',
    findCa: 'it is the file in the setting tls_ca_file of the proxies',
    fileLimit: 'LimitNOFILE in its systemd unit, or ulimit -n',
    scale: (cluster, shape) => {
      const convert = hasShards(state, cluster) ? '' : `"${cli} cluster convert ${cluster}" and `;
      const flags = Object.entries(shape).map(([name, count]) => `--${name} ${count}`);
      return ` with ${convert}"${cli} cluster scale ${cluster} ${flags.join(' ')}"`;
    },
    setMemory: (cluster) => ` with "${cli} cluster config set ${cluster} maxmemory <size>"`,
    setRedis: (cluster, name) => ` with "${cli} cluster config set ${cluster} ${name} <value>"`,
    reconfigureRedis: (cluster) => ` in redis.conf, and restart with "${cli} upgrade ${cluster}"`,
    upgrade: (cluster) =>
      `Install one version everywhere, and restart with "${cli} upgrade ${cluster}"`,
    startBackup: (cluster) =>
      `Run "${cli} backup init ${cluster} <location> --key-file <file>", then keep "${cli} backup run ${cluster} <location> --key-file <file>" running`,
  };
}

function hasShards({ shapes = [] }: InstallationState, cluster: Cluster): boolean {
  return shapes.some((shape) => shape.cluster === cluster && shape.layout === 'shards');
}

/** Returns the instructions for the broker's `installation` setting. An unknown one counts as set up by hand. */
export function getInstructions(state: InstallationState): Instructions {
  const { installation = '' } = state;
  const [, namespace, name] = /^kubernetes\/([a-z\d-]+)\/([a-z\d.-]+)$/.exec(installation) ?? [];
  if (namespace && name) return describeKubernetes(state, namespace, name);
  if (installation === 'machines') return describeMachines(state);
  if (installation === 'compose') return describeCompose(state);
  if (installation.startsWith('up:')) return describeUp(state, installation.slice('up:'.length));
  // A plain `up` is a cluster from `startCluster()`, whose program manages the processes.
  return { ...describeManualSetup(state), kind: installation === 'up' ? 'up' : 'manual' };
}

function describeUp(state: InstallationState, directory: string): Instructions {
  const flag = `--dir ${quoteForShell(directory)}`;
  return {
    ...describeManualSetup(state),
    kind: 'up',
    launcherDirectory: directory,
    findPassword: `it is in ${directory}/credentials/password`,
    findCa: `copy ${directory}/credentials/ca.crt`,
    start: () => ` with "undermoon local start ${flag}"`,
    log: () => ` in ${directory}/logs`,
    addSpare: (cluster) =>
      `add a spare with "undermoon local add ${cluster ? `--cluster ${cluster} ` : ''}${flag}"`,
  };
}

function getHost(address: string): string {
  const parsed = parseNodeAddress(address.replace(/^\w+:\/\//, ''));
  return parsed === null ? address : getAddressHost(parsed);
}

function listServers({ proxies }: InstallationState, proxy: string): string[] {
  const nodes = proxies?.find(({ address }) => address === proxy)?.nodes ?? [];
  return nodes.map(({ address }) => address);
}

const getPort = (address: string): string => address.slice(address.lastIndexOf(':') + 1);

function describeMachines(state: InstallationState): Instructions {
  const listUnits = (component: Component, address = ''): string[] => {
    if (component === 'redis') return [`undermoon-redis@${getPort(address) || '<port>'}`];
    if (component !== 'host') return [`undermoon-${component}`];
    const servers = listServers(state, address).flatMap((each) => listUnits('redis', each));
    return [...servers, 'undermoon-proxy'];
  };
  const run =
    (command: string, separator = ' '): Suffix =>
    (component, address) => {
      const machine = address === undefined ? 'each machine that has it' : getHost(address);
      return ` with "${command} ${listUnits(component, address).join(separator)}" on ${machine}`;
    };
  return {
    ...describeManualSetup(state),
    kind: 'machines',
    findPassword: 'it is in /etc/undermoon/credentials/password on every machine',
    findCa: 'copy /etc/undermoon/ca.crt from any machine',
    start: run('systemctl start'),
    restart: run('systemctl restart'),
    log: run('journalctl -e -u', ' -u '),
    configure: (component) => ` in /etc/undermoon/${component}.local.conf`,
    addSpare: () => 'add a machine: "undermoon machine invite" prints the command to run on it',
    remove: (proxy) => `remove its machine with "undermoon machine remove ${getHost(proxy)}"`,
    fileLimit: 'LimitNOFILE, with "systemctl edit undermoon-proxy"',
    reconfigureRedis: () =>
      ' in /etc/undermoon/redis.local.conf. Then, on one machine after another, run "undermoon proxy drain <address>", restart each server with "systemctl restart undermoon-redis@<port>", and run "undermoon proxy undrain <address>"',
    upgrade: () =>
      'Run "undermoon machine upgrade <archive>" with the same version on all machines',
    startBackup: () => 'Run "undermoon machine backup <location>"',
  };
}

function describeCompose(state: InstallationState): Instructions {
  const listServices = (component: Component, address?: string): string[] => {
    const isControl = component === 'broker' || component === 'coordinator';
    if (component === 'backup') return ['backup'];
    const prefix = isControl ? 'control' : component;
    if (address === undefined) return ['a', 'b', 'c'].map((host) => `${prefix}-${host}`);
    // An etcd member has the letter of its host as its name.
    if (/^[a-z]$/.test(address)) return [`${prefix}-${address}`];
    const servers = component === 'host' ? listServers(state, address) : [];
    return [...new Set([...servers, address].map(getHost))];
  };
  const run =
    (command: string): Suffix =>
    (component, address) =>
      ` with "docker compose ${command} ${listServices(component, address).join(' ')}"`;
  const broker = state.controlPlane?.members.find(({ kind, isUp }) => kind === 'broker' && isUp);
  const cli = `docker compose exec ${getHost(broker?.name ?? 'control-c')} undermoon`;
  const file = ' in compose.yaml, applied with "docker compose up --wait"';
  return {
    ...describeManualSetup(state, cli),
    kind: 'compose',
    findPassword: 'run "docker compose exec -T control-c cat /credentials/password"',
    start: run('up --detach'),
    // "docker compose restart" would ignore changes to compose.yaml.
    restart: run('up --detach --no-deps --force-recreate'),
    log: run('logs --tail 100'),
    configure: () => file,
    addSpare: () =>
      'add a host to compose.override.yaml as compose.scale-out.yaml shows, and run "docker compose up --wait"',
    fileLimit: 'ulimits.nofile in compose.yaml',
    reconfigureRedis: () => file,
    upgrade: () => `Use one image for all hosts${file}`,
    startBackup: () =>
      'Run "docker volume create undermoon-backup" and "docker compose --profile backup up --wait"',
  };
}

function describeKubernetes(
  state: InstallationState,
  namespace: string,
  name: string,
): Instructions {
  const kubectl = `kubectl -n ${namespace}`;
  // An address starts with the name of its pod.
  const getPod = (address: string): string => address.replace(/[.:].*/, '');
  const select = (component: Component, address?: string): string => {
    if (address !== undefined) return getPod(address);
    const label = ['host', 'proxy', 'redis'].includes(component) ? 'storage' : component;
    return `-l app.kubernetes.io/instance=${name},app.kubernetes.io/component=${label}`;
  };
  const getContainer = (component: Component, address?: string): string => {
    if (component === 'proxy') return '-c proxy';
    const isServer = component === 'redis' && address !== undefined;
    return isServer ? `-c redis-${address.slice(-1)}` : '--all-containers';
  };
  const wait = `see what the operator is waiting for with "${kubectl} describe undermoon ${name}"`;
  const running = state.proxies?.find(({ epoch }) => epoch !== null);
  const pod = running === undefined ? `${name}-a-0` : getPod(running.address);
  const manual = describeManualSetup(state, `${kubectl} exec ${pod} -c proxy -- undermoon`);
  const edit = ` with "${kubectl} edit undermoon ${name}" (or in its Helm values)`;
  return {
    ...manual,
    kind: 'kubernetes',
    findPassword: `it is the key password of the Secret ${name}-passwords in the namespace ${namespace}, unless the resource names its own Secret`,
    findCa: 'it is the key ca.crt of the Secret in tls.secretName',
    start: (component, address) =>
      ` by removing the cause that "${kubectl} describe pod ${select(component, address)}" shows`,
    restart: (component, address) => ` with "${kubectl} delete pod ${select(component, address)}"`,
    log: (component, address) =>
      ` with "${kubectl} logs --tail 100 ${select(component, address)} ${getContainer(component, address)}"`,
    configure: (component) =>
      ` in spec.${component === 'redis' ? 'redisArgs' : `settings.${component}`}${edit}`,
    addSpare: () => wait,
    remove: () => wait,
    edit,
    fileLimit: "in the nodes' container runtime",
    showFirewall: `${kubectl} describe networkpolicy`,
    scale: (cluster, shape) =>
      ` in spec.${hasShards(state, cluster) ? (shape.shards ? 'shards' : 'replicasPerShard') : 'chunkNumber'}${edit}`,
    setMemory: () => ` in spec.maxMemory${edit}`,
    setRedis: (cluster, setting) =>
      Object.hasOwn(SPEC_FIELDS, setting)
        ? ` in spec.${SPEC_FIELDS[setting]}${edit}`
        : manual.setRedis(cluster, setting),
    reconfigureRedis: () => ` in spec.redisArgs${edit}`,
    upgrade: () => `If this lasts, ${wait}`,
    startBackup: () => `Set spec.backup${edit}`,
  };
}
