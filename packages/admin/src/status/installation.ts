// How an administrator starts, inspects and configures a component, in each kind of installation.

import { getAddressHost, parseNodeAddress } from '@undermoon/cluster-meta';

import type { Snapshot } from './snapshot.ts';

/** Something that runs. `host` is a proxy together with its Redis servers. */
type Component = 'host' | 'proxy' | 'redis' | 'broker' | 'coordinator' | 'etcd' | 'backup';

/** Returns the end of a sentence, as in ` with "docker compose start proxy-a"`, or `''` if no command is known. */
type Suffix = (component: Component, address?: string) => string;

/** What is known about an installation. Without a broker, that is at most its kind. */
export type InstallationState = Partial<
  Pick<Snapshot, 'installation' | 'proxies' | 'controlPlane' | 'shapes'>
>;

/** The parts of a fix that depend on the installation. */
export interface Instructions {
  readonly kind: 'manual' | 'up' | 'machines' | 'compose' | 'kubernetes';
  readonly start: Suffix;
  readonly restart: Suffix;
  readonly log: Suffix;
  readonly configure: Suffix;
  /** The advice for a shard that needs another server, as a clause. */
  readonly addSpare: string;
  /** The advice for a proxy that is in no cluster and will not return, as a clause. */
  readonly remove: (proxy: string) => string;
  /** The command line that runs the CLI. */
  readonly cli: string;
  /** Matches the commands that are missing here, or that would work against what manages the installation. */
  readonly unavailable: RegExp;
}

const PROXY_ADD = '"undermoon proxy add <address> --redis <servers>"';

const BY_HAND: Instructions = {
  kind: 'manual',
  start: () => '',
  restart: () => '',
  log: () => '',
  configure: () => '',
  addSpare: `add a spare with ${PROXY_ADD}`,
  remove: (proxy) => `unregister it with "undermoon proxy remove ${proxy}"`,
  cli: 'undermoon',
  unavailable: /"undermoon machine /,
};

/** Returns the instructions for the broker's `installation` setting. An unknown one counts as set up by hand. */
export function getInstructions(state: InstallationState): Instructions {
  const { installation = '' } = state;
  const [, namespace, name] = /^kubernetes\/([a-z\d-]+)\/([a-z\d.-]+)$/.exec(installation) ?? [];
  if (namespace && name) return describeKubernetes(state, namespace, name);
  if (installation === 'machines') return describeMachines(state);
  if (installation === 'compose') return describeCompose(state);
  if (installation !== 'up') return BY_HAND;
  return {
    ...BY_HAND,
    kind: 'up',
    log: () => ' under the directory of "undermoon up"',
    addSpare: 'start over with "undermoon up --spare <hosts>", which deletes the data',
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
    kind: 'machines',
    start: run('systemctl start'),
    restart: run('systemctl restart'),
    log: run('journalctl -e -u', ' -u '),
    configure: (component) => ` in /etc/undermoon/${component}.local.conf`,
    addSpare: 'add a machine: "undermoon machine invite" prints the command to run on it',
    remove: (proxy) => `remove its machine with "undermoon machine remove ${getHost(proxy)}"`,
    cli: 'undermoon',
    unavailable: /"(?:etcdctl|ulimit|undermoon (?:upgrade|proxy remove|backup run))/,
  };
}

function describeCompose(state: InstallationState): Instructions {
  const listServices = (component: Component, address?: string): string[] => {
    const isControl = component === 'broker' || component === 'coordinator';
    if (component === 'backup') return ['backup'];
    const prefix = isControl ? 'control' : component;
    if (address === undefined) return ['a', 'b', 'c'].map((host) => `${prefix}-${host}`);
    // An etcd member and a coordinator are named after their host.
    if (/^[a-z]$/.test(address)) return [`${prefix}-${address}`];
    const servers = component === 'host' ? listServers(state, address) : [];
    return [...new Set([...servers, address].map(getHost))];
  };
  const run =
    (command: string): Suffix =>
    (component, address) =>
      ` with "docker compose ${command} ${listServices(component, address).join(' ')}"`;
  const broker = state.controlPlane?.members.find(({ kind, isUp }) => kind === 'broker' && isUp);
  return {
    ...BY_HAND,
    kind: 'compose',
    start: run('up --detach'),
    restart: run('restart'),
    log: run('logs --tail 100'),
    configure: () => ' in compose.yaml, applied with "docker compose up --detach"',
    addSpare: `add a proxy and its Redis servers to compose.yaml, run "docker compose up --detach", and register them with ${PROXY_ADD}`,
    cli: `docker compose exec ${broker?.host ?? 'control-c'} undermoon`,
    unavailable: /"(?:etcdctl|ulimit|undermoon (?:machine|upgrade|backup (?:run|init)))/,
  };
}

function describeKubernetes(
  { proxies = [] }: InstallationState,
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
  const running = proxies.find(({ epoch }) => epoch !== null);
  const pod = running === undefined ? `${name}-a-0` : getPod(running.address);
  return {
    kind: 'kubernetes',
    start: (component, address) =>
      ` by removing the cause that "${kubectl} describe pod ${select(component, address)}" shows`,
    restart: (component, address) => ` with "${kubectl} delete pod ${select(component, address)}"`,
    log: (component, address) =>
      ` with "${kubectl} logs --tail 100 ${select(component, address)} ${getContainer(component, address)}"`,
    configure: (component) =>
      ` in spec.${component === 'redis' ? 'redisArgs' : `settings.${component}`}${formatEdit(namespace, name)}`,
    addSpare: wait,
    remove: () => wait,
    cli: `${kubectl} exec ${pod} -c proxy -- undermoon`,
    unavailable:
      /"(?:etcdctl|ulimit|undermoon (?:machine|upgrade|forget|proxy (?:add|remove)|cluster (?:scale|convert)|backup (?:run|init)|cluster config set \S+ (?:maxmemory|maxmemory-policy|save) ))/,
  };
}

/** Returns the end of a sentence that names a field of the custom resource. */
export function formatEdit(namespace: string, name: string): string {
  return ` with "kubectl -n ${namespace} edit undermoon ${name}" (or in its Helm values)`;
}
