import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { getStatus, listProxies, registerProxy } from '@undermoon/admin';
import { DURABILITIES, getProxyHealth, toClusterName } from '@undermoon/admin/internal';
import { REPLICAS_MAX } from '@undermoon/broker-api/internal';
import { CLUSTER_DEFAULTS } from '@undermoon/cluster-meta';
import { getErrorMessage } from '@undermoon/runtime';

import { listBrokers } from './config-files.ts';
import { countSeats, REMOVED, requireAdmission, startControlPlane } from './control-plane.ts';
import { checkDnsNames, storeDnsNames } from './dns-names.ts';
import { discardDrain, isDrained } from './drain.ts';
import { MachineError, refuse } from './errors.ts';
import { checkServing, createFirstCluster, growCluster, lowerMaxMemory } from './growth.ts';
import { LONG_WAIT_MS, succeeds, type Host, type MachineOptions } from './host.ts';
import { sizeJoiningMachine } from './join-size.ts';
import { createJoinToken, getBearer, namesAuthority, type JoinPayload } from './join-token.ts';
import { listDataUnits, PORTS, SERVERS_MAX } from './layout.ts';
import {
  getAdminOptions,
  Machine,
  openMachine,
  readState,
  requireAddress,
  runOnHost,
} from './machine.ts';
import { findNetworkProblems } from './network-check.ts';
import { installRelease, linkCommand } from './release.ts';
import { cancelRemoval, finishRemovals } from './remove.ts';
import { checkNewMachine, requirePrograms, type ProgramOptions } from './requirements.ts';
import { readResources } from './resources.ts';
import { deleteProgress, refuseDuringRotation } from './rotate.ts';
import { seal } from './seal.ts';
import { countThreads, MAX_MEMORY_BYTES_MIN, sizeFirstMachine } from './sizing.ts';
import {
  checkReadable,
  generateCredentials,
  generateSecret,
  listAccepted,
  type MachineState,
} from './state.ts';

/** Overrides what follows from a machine's cores and memory. */
export interface SizeOptions {
  /** The number of Redis servers, from 1 to 64. */
  readonly servers?: number | undefined;
  /** The number of proxy threads, from 1 to 1024. */
  readonly threads?: number | undefined;
}

/** Options of `initMachine`. */
export interface InitOptions extends ProgramOptions, SizeOptions {
  /** The name of the cluster. */
  readonly cluster: string;
  /** The IPv4 address that the services listen on. Required if the machine has several. */
  readonly address?: string | undefined;
  /** The `maxmemory` of each Redis server, at least 16 MiB. Default: the servers share two thirds of the memory. */
  readonly maxMemoryBytes?: number | undefined;
  /** The replicas that each shard gets as machines join, from 0 to 2. Default: 1. */
  readonly replicas?: number | undefined;
  /** `async`, `replicated` or `replicated_strict`, which takes effect with the first replica. Default: `replicated`. */
  readonly durability?: string | undefined;
  /** With false, the cluster keeps one shard, and database 0 behaves as on a single server. Default: true. */
  readonly sharding?: boolean | undefined;
  /** The names that every machine's certificate holds, as for `setDnsNames`. Default: none. */
  readonly dnsNames?: readonly string[] | undefined;
}

/** Options of `joinMachine`. */
export interface JoinOptions extends ProgramOptions, SizeOptions {
  /** From `inviteMachine`. Not needed on a machine that has begun to join. */
  readonly token?: string | undefined;
  /** The IPv4 address that the services listen on. Default: the local end of the route to the broker. */
  readonly address?: string | undefined;
  /** Joins even if the machines cannot connect to each other, or their clocks differ. Default: false. */
  readonly skipCheck?: boolean | undefined;
}

/** Options of `inviteMachine`. */
export interface InviteOptions extends MachineOptions {
  /** Default: 3,600,000. */
  readonly ttlMs?: number | undefined;
}

/** Lets any number of machines join until it expires. Its holder gets full control of the cluster. */
export interface Invitation {
  /** The name under which the broker lists and revokes it. */
  readonly name: string;
  readonly token: string;
  /** Unix seconds. */
  readonly expiresAt: number;
}

const CLUSTER_OPTIONS = ['maxMemoryBytes', 'replicas', 'durability', 'sharding'] as const;
const SHARED_OPTIONS = ['address', 'servers', 'threads', 'release', 'engine', 'etcd'] as const;

/**
 * Sets up the first machine: generates the credentials, starts etcd, a broker, a coordinator, a proxy and Redis servers
 * under systemd, and creates a cluster without replicas. It resolves once that has served a write and a read.
 * @throws MachineError REQUIREMENTS, or REFUSED if the machine was set up with other options
 */
export function initMachine(options: InitOptions): Promise<void> {
  const own = ['cluster', 'dnsNames', ...CLUSTER_OPTIONS, ...SHARED_OPTIONS] as const;
  return runOnHost(options, own, async (host) => {
    const cluster = toClusterName(options.cluster);
    checkOptions(options);
    if (await resume(host, options, ({ bundle }) => bundle.cluster === cluster)) return;
    const { replicas = CLUSTER_DEFAULTS.replicas, durability = CLUSTER_DEFAULTS.durability } =
      options;
    const resources = await readResources(host);
    // The only shard should be as large as possible. A second server's share of the memory is the room for its fork.
    const { sharding, servers = sharding === false ? 2 : undefined } = options;
    const size = sizeFirstMachine(resources, replicas, { ...options, servers });
    checkOptions(size);
    const { address, problems } = await checkNewMachine(host, options.address, {
      ...resources,
      ...size,
    });
    const { programs, release } = await requirePrograms(host, options, problems);
    await installRelease(host, release);
    await setUp(host, {
      ...programs,
      address,
      bundle: {
        cluster,
        replicas,
        durability,
        sharding,
        reference: { ...size, memoryBytes: resources.memoryBytes },
        password: generateSecret(),
        backupKey: generateSecret(32),
        credentials: await generateCredentials(),
      },
      size: { ...size, threads: options.threads ?? countThreads(resources) },
      controlMachines: [address],
      dnsNames: options.dnsNames,
      etcdPeers: [address],
      bootstrapsEtcd: true,
      joining: { createsCluster: true },
    });
  });
}

/**
 * Adds this machine to a cluster, and waits until both are healthy. The second and third machine add replicas and
 * shards, unless an operator has scaled the cluster, and may lower `maxmemory` if they are small. A machine becomes a
 * control machine if one is missing, which also works after it has joined.
 * @throws MachineError REQUIREMENTS, which includes an unusable token and a blocked port, or REFUSED if the machine belongs to another cluster
 */
export function joinMachine(options: JoinOptions = {}): Promise<void> {
  return runOnHost(options, ['token', 'skipCheck', ...SHARED_OPTIONS], async (host) => {
    const { token = '', skipCheck = false } = options;
    const isOwn = (state: MachineState): boolean =>
      token === '' || namesAuthority(token, listAccepted(state, 'authorities')[0].ca.cert);
    checkOptions(options);
    if (await resume(host, options, isOwn)) return;
    const payload = await host.system.fetchJoinPayload(token).catch(async (error: unknown) => {
      await requirePrograms(host, options, [getErrorMessage(error)]);
      throw error;
    });
    checkReadable('the join token', payload);
    const { bundle, controlMachines, rotation, clockOffsetMs, engineVersion } = payload;
    const requested = options.address ?? payload.localAddress;
    const own = { address: requested ?? '', servers: options.servers };
    const admin = getAdminOptions(host, { ...payload, ...own });
    const resources = await readResources(host);
    const {
      lowersMaxMemory,
      problems: misfits,
      ...size
    } = await sizeJoiningMachine(admin, bundle, resources, own);
    const { address, problems } = await checkNewMachine(host, requested, {
      ...resources,
      ...size,
      clockOffsetMs: skipCheck ? 0 : clockOffsetMs,
    });
    // It needs the address and the free ports.
    if (problems.length === 0 && !skipCheck) {
      const newcomer = {
        address,
        servers: size.servers,
        seats: countSeats(bundle),
        controlMachines,
      };
      problems.push(...(await findNetworkProblems(host.system, admin, newcomer)));
    }
    problems.push(...misfits);
    const { programs, release } = await requirePrograms(host, options, problems, engineVersion);
    const state = {
      ...programs,
      address,
      bundle,
      size: { ...size, threads: options.threads ?? countThreads(resources) },
      controlMachines,
      rotation,
      joining: { lowersMaxMemory },
    };
    await requireAdmission(host, state);
    const inheritsDrain = await isDrained(new Machine(host, state));
    await installRelease(host, release);
    await setUp(host, { ...state, joining: { ...state.joining, inheritsDrain } });
  });
}

function checkOptions(options: Partial<InitOptions>): void {
  const { servers = 1, threads = 1, replicas = CLUSTER_DEFAULTS.replicas, durability } = options;
  const { maxMemoryBytes = MAX_MEMORY_BYTES_MIN } = options;
  checkDnsNames(options.dnsNames ?? []);
  const isInRange = (value: number, min: number, max = Infinity): boolean =>
    Number.isSafeInteger(value) && value >= min && value <= max;
  const checks: [boolean, string][] = [
    [isInRange(servers, 1, SERVERS_MAX), `servers must be from 1 to ${SERVERS_MAX}`],
    [isInRange(threads, 1, 1024), 'threads must be from 1 to 1024'],
    [isInRange(replicas, 0, REPLICAS_MAX), `replicas must be from 0 to ${REPLICAS_MAX}`],
    [
      isInRange(maxMemoryBytes, MAX_MEMORY_BYTES_MIN),
      'maxmemory must be a size of at least 16mb, such as 512mb or 4gb',
    ],
    [
      durability === undefined || DURABILITIES.includes(durability),
      `durability must be one of ${DURABILITIES.join(', ')}`,
    ],
    [
      durability !== 'replicated_strict' || replicas > 0,
      'the durability replicated_strict needs at least one replica',
    ],
  ];
  const failed = checks.find(([isValid]) => !isValid);
  if (failed !== undefined) throw new MachineError('INVALID_OPTION', failed[1]);
}

/**
 * Creates a join token. The broker stores the credentials sealed with it, and cannot read them.
 * @throws MachineError REFUSED during a rotation in which this machine has not enrolled
 */
export function inviteMachine(options: InviteOptions = {}): Promise<Invitation> {
  return runOnHost(options, ['ttlMs'], async (host) => {
    const machine = await openMachine(host);
    await (machine.state.rotation ? machine.listMembers() : refuseDuringRotation(machine));
    const { bundle, controlMachines, engine, rotation } = machine.state;
    const [{ ca }] = listAccepted(machine.state, 'authorities');
    const token = createJoinToken(ca.cert, listBrokers(machine.state));
    const payload = seal(token, {
      bundle,
      controlMachines,
      engineVersion: engine.version,
      rotation,
    } satisfies JoinPayload);
    const hash = createHash('sha256').update(getBearer(token)).digest('hex');
    const name = `join-${generateSecret(4)}`;
    const expiresAt = Math.ceil((host.system.now() + (options.ttlMs ?? 3_600_000)) / 1000);
    await host.step('create a join token', () =>
      machine.withBroker((broker) =>
        broker.createToken(name, { role: 'join', expiresAt, hash, payload }),
      ),
    );
    return { name, token, expiresAt };
  });
}

/** Takes the lock, and continues with the stored state. Returns `false` if there is none. */
async function resume(
  host: Host,
  options: Partial<InitOptions> & JoinOptions,
  isOwn: (state: MachineState) => boolean,
): Promise<boolean> {
  if (!host.system.isRoot()) return false;
  await host.lock();
  const state = await readState(host);
  if (state === null) return false;
  requireAddress(host, state);
  if (!isOwn(state) || (options.address ?? state.address) !== state.address) {
    refuse(
      `this machine is already set up as ${state.address} in cluster ${state.bundle.cluster}. To start over and delete its data, run "undermoon machine reset"`,
    );
  }
  const stored = { sharding: true, ...state.bundle, ...state.size };
  const names = ['servers', 'threads', ...CLUSTER_OPTIONS] as const;
  const changed = names.find((name) => (options[name] ?? stored[name]) !== stored[name]);
  if (changed !== undefined) {
    const config = `change it with "undermoon cluster config set ${stored.cluster}"`;
    const fixes = {
      servers: 'remove and reset the machine first',
      threads: 'set UNDERMOON_THREAD_NUMBER in proxy.local.conf',
      maxMemoryBytes: config,
      durability: config,
      sharding: config,
      replicas: `change it with "undermoon cluster scale ${stored.cluster}"`,
    };
    const option = changed === 'maxMemoryBytes' ? 'maxmemory' : changed;
    refuse(
      `this machine is already set up with another --${option}. Omit the option, or ${fixes[changed]}`,
    );
  }
  if (options.dnsNames && options.dnsNames.join() !== (state.dnsNames ?? []).join())
    refuse('the cluster has other DNS names. Omit the option, or run "undermoon machine dns"');
  if (state.joining === undefined) {
    // No broker may respond until this command has started one.
    const proxies = await listProxies(getAdminOptions(host, state)).catch(() => null);
    if (proxies?.every((each) => each.host !== state.address)) refuse(REMOVED);
  }
  // The network may have changed since the first attempt checked it.
  await setUp(host, state, options.skipCheck !== true && state.joining?.createsCluster !== true);
  return true;
}

async function setUp(host: Host, state: MachineState, checksLinks = false): Promise<void> {
  const machine = new Machine(host, state);
  await host.step('create the groups undermoon and undermoon-control', async () => {
    await host.run('groupadd', '--system', '--force', 'undermoon');
    await host.run('groupadd', '--system', '--force', 'undermoon-control');
  });
  await linkCommand(host, state.release);
  await machine.configure();
  // In a container it is read-only, and Redis logs a warning.
  await host.step('set vm.overcommit_memory to 1', () =>
    succeeds(writeFile(host.locate('/proc/sys/vm/overcommit_memory'), '1')),
  );
  await host.systemctl('enable', 'undermoon-sync.service');
  await host.systemctl('enable', '--now', 'undermoon-sync.timer');
  await startControlPlane(machine);
  // Before the proxy starts, so that it never presents a certificate without the DNS names.
  if (state.joining?.createsCluster === true) await storeDnsNames(machine, state.dnsNames ?? []);
  else await machine.save();
  await host.systemctl(
    'enable',
    '--now',
    ...listDataUnits(state.size.servers),
    'undermoon-handover',
  );
  const { joining } = state;
  if (joining?.lowersMaxMemory === true) await lowerMaxMemory(machine);
  if (joining !== undefined)
    await host.retry('register the proxy', () => register(machine, checksLinks));
  else await host.step('cancel any pending removal', () => cancelRemoval(machine, state.address));
  if (joining?.createsCluster === true)
    await host.retry(`create the cluster ${state.bundle.cluster}`, () =>
      createFirstCluster(machine),
    );
  await host.retry(
    'wait until the machine is healthy',
    () => findOwnProblem(machine),
    LONG_WAIT_MS,
  );
  if (joining?.createsCluster === true) {
    await host.retry('write and read a key', () => checkServing(machine));
  } else {
    await growCluster(machine);
    await finishRemovals(machine);
  }
  await machine.save({ joining: undefined });
  if (state.rotation !== undefined) await host.systemctl('enable', '--now', 'undermoon-rotate');
}

export async function register(machine: Machine, checksLinks: boolean): Promise<string | null> {
  const { admin, state, proxyAddress: address } = machine;
  const redis = machine.redisPorts.map((port) => `${state.address}:${port}`);
  // A proxy that is registered before it listens would be marked as failed.
  const problem = await machine.checkDataServices();
  if (problem !== null) return problem;
  await deleteProgress(machine);
  await cancelRemoval(machine, state.address);
  const replicaAddress = `${state.address}:${PORTS.replica}`;
  const { cluster } = state.bundle;
  await registerProxy({
    ...admin,
    address,
    cluster,
    redis,
    replicaAddress,
    skipCheck: !checksLinks,
  });
  if (state.joining?.inheritsDrain === true) {
    await discardDrain(machine, address);
    await machine.save({ joining: { ...state.joining, inheritsDrain: false } });
  }
  return null;
}

export async function findOwnProblem({ admin, proxyAddress }: Machine): Promise<string | null> {
  const { snapshot } = await getStatus(admin);
  const own = snapshot.proxies.find(({ address }) => address === proxyAddress);
  if (own === undefined) refuse(REMOVED);
  const health = getProxyHealth({ ...own, isDrained: false });
  return health === 'ok' || health === 'memory full'
    ? null
    : `the proxy is ${health}. See "undermoon status", and check the firewall`;
}
