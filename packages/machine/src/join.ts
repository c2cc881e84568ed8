import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import {
  changeSettings,
  createCluster,
  getProxyHealth,
  getStatus,
  isSpare,
  registerProxy,
  toClusterName,
  undrainProxy,
} from '@undermoon/admin';
import { getErrorMessage } from '@undermoon/runtime';

import { getMemorySettings, listBrokers } from './config-files.ts';
import { startControlPlane } from './control-plane.ts';
import { MachineError, refuse } from './errors.ts';
import { LONG_WAIT_MS, succeeds, type Host, type MachineOptions } from './host.ts';
import { createJoinToken, getBearer, namesAuthority, type JoinPayload } from './join-token.ts';
import { DATA_UNITS, REDIS_PORTS } from './layout.ts';
import { Machine, openMachine, readState, runOnHost } from './machine.ts';
import { installRelease } from './release.ts';
import { checkNewMachine, requirePrograms, type ProgramOptions } from './requirements.ts';
import { deleteProgress, refuseDuringRotation } from './rotate.ts';
import { seal } from './seal.ts';
import { generateCredentials, generateSecret, listAccepted, type MachineState } from './state.ts';

const MIB = 2 ** 20;
const MAX_MEMORY_BYTES_MIN = 16 * MIB;

/** Options of `initMachine`. */
export interface InitOptions extends ProgramOptions {
  /** The name of the cluster, which is created when the second machine joins. */
  readonly cluster: string;
  /** The IPv4 address that the services listen on. Required if the machine has several. */
  readonly address?: string | undefined;
  /** The `maxmemory` of each Redis server, at least 16 MiB. Default: a third of this machine's memory. */
  readonly maxMemoryBytes?: number | undefined;
}

/** Options of `joinMachine`. */
export interface JoinOptions extends ProgramOptions {
  /** From `inviteMachine`. Not needed on a machine that has begun to join. */
  readonly token?: string | undefined;
  /** The IPv4 address that the services listen on. Default: the local end of the route to the broker. */
  readonly address?: string | undefined;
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

/**
 * Sets up the first machine: generates the credentials, and starts etcd, a broker, a coordinator, a proxy and two Redis
 * servers under systemd. Follow it with `inviteMachine`.
 * @throws MachineError REQUIREMENTS, or REFUSED if the machine was set up with another name, address or `maxmemory`
 */
export function initMachine(options: InitOptions): Promise<void> {
  return runOnHost(
    options,
    ['cluster', 'address', 'maxMemoryBytes', 'engine', 'etcd'],
    async (host) => {
      const cluster = toClusterName(options.cluster);
      const { maxMemoryBytes = Math.floor(host.system.getMemoryBytes() / 3 / MIB) * MIB } = options;
      if (!Number.isSafeInteger(maxMemoryBytes) || maxMemoryBytes < MAX_MEMORY_BYTES_MIN) {
        throw new MachineError(
          'INVALID_OPTION',
          'maxmemory must be a size of at least 16mb, such as 512mb or 4gb',
        );
      }
      if (await resume(host, options, ({ bundle }) => bundle.cluster === cluster)) return;
      const { address, problems } = await checkNewMachine(host, options.address, {
        maxMemoryBytes,
      });
      const { programs, release } = await requirePrograms(host, options, problems);
      await installRelease(host, release);
      const secrets = { password: generateSecret(), backupKey: generateSecret(32) };
      await setUp(host, {
        ...programs,
        address,
        bundle: { cluster, maxMemoryBytes, ...secrets, credentials: await generateCredentials() },
        controlMachines: [address],
        etcdPeers: [address],
        bootstrapsEtcd: true,
        joining: { createsCluster: false },
      });
    },
  );
}

/**
 * Adds this machine to a cluster, and waits until it is healthy. It becomes a control machine if there are fewer than
 * three, which also works on a machine that has already joined.
 * @throws MachineError REQUIREMENTS, which includes an unusable token, or REFUSED if the machine belongs to another cluster
 */
export function joinMachine(options: JoinOptions = {}): Promise<void> {
  return runOnHost(options, ['token', 'address', 'engine', 'etcd'], async (host) => {
    const { token = '' } = options;
    const isOwn = (state: MachineState): boolean =>
      token === '' || namesAuthority(token, listAccepted(state, 'authorities')[0].ca.cert);
    if (await resume(host, options, isOwn)) return;
    const payload = await host.system.fetchJoinPayload(token).catch(async (error: unknown) => {
      await requirePrograms(host, options, [getErrorMessage(error)]);
      throw error;
    });
    const { bundle, controlMachines, createsCluster, clockOffsetMs } = payload;
    const wanted = options.address ?? payload.localAddress;
    const { address, problems } = await checkNewMachine(host, wanted, { ...bundle, clockOffsetMs });
    const { programs, release } = await requirePrograms(
      host,
      options,
      problems,
      payload.engineVersion,
    );
    await installRelease(host, release);
    await setUp(host, {
      ...programs,
      address,
      bundle,
      controlMachines,
      rotation: payload.rotation,
      joining: { createsCluster },
    });
  });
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
    const { proxies, clusters } = (await getStatus(machine.admin)).snapshot;
    const server = proxies.find(
      ({ cluster, epoch }) => cluster === bundle.cluster && epoch !== null,
    )?.nodes[0];
    const token = createJoinToken(ca.cert, listBrokers(machine.state));
    const payload = seal(token, {
      bundle: { ...bundle, maxMemoryBytes: server?.maxMemoryBytes ?? bundle.maxMemoryBytes },
      controlMachines,
      engineVersion: engine.version,
      createsCluster: clusters.length === 0,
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
  options: Pick<InitOptions, 'address' | 'maxMemoryBytes'>,
  isOwn: (state: MachineState) => boolean,
): Promise<boolean> {
  if (!host.system.isRoot()) return false;
  await host.lock();
  const state = await readState(host);
  if (state === null) return false;
  if (!isOwn(state) || (options.address ?? state.address) !== state.address) {
    refuse(
      `this machine is already set up as ${state.address} in cluster ${state.bundle.cluster}. To start over and delete its data, run "undermoon machine reset"`,
    );
  }
  const { cluster, maxMemoryBytes } = state.bundle;
  if ((options.maxMemoryBytes ?? maxMemoryBytes) !== maxMemoryBytes) {
    refuse(
      `this machine is already set up with another maxmemory. Omit the option, and once the cluster ${cluster} serves, change it with "undermoon cluster config set"`,
    );
  }
  await setUp(host, state);
  return true;
}

async function setUp(host: Host, state: MachineState): Promise<void> {
  const machine = new Machine(host, state);
  await host.step('create the groups undermoon and undermoon-control', async () => {
    await host.run('groupadd', '--system', '--force', 'undermoon');
    await host.run('groupadd', '--system', '--force', 'undermoon-control');
  });
  await machine.configure();
  // In a container it is read-only, and Redis logs a warning.
  await host.step('set vm.overcommit_memory to 1', () =>
    succeeds(writeFile(host.locate('/proc/sys/vm/overcommit_memory'), '1')),
  );
  await host.systemctl('enable', 'undermoon-sync.service');
  await host.systemctl('enable', '--now', 'undermoon-sync.timer');
  await startControlPlane(machine);
  await host.systemctl('enable', '--now', ...DATA_UNITS);
  if (state.joining !== undefined) await host.retry('register the proxy', () => register(machine));
  if (state.joining?.createsCluster === true) {
    await host.retry(`create the cluster ${state.bundle.cluster} unless it exists`, () =>
      createFirstCluster(machine),
    );
  }
  await host.retry(
    'wait until the machine is healthy',
    () => findOwnProblem(machine),
    LONG_WAIT_MS,
  );
  await machine.save({ joining: undefined });
  if (state.rotation !== undefined) await host.systemctl('enable', '--now', 'undermoon-rotate');
}

async function register(machine: Machine): Promise<string | null> {
  const { admin, state, proxyAddress: address } = machine;
  const redis = REDIS_PORTS.map((port) => `${state.address}:${port}`);
  // A proxy that is registered before it listens would be marked as failed.
  const problem = await machine.checkDataServices();
  if (problem !== null) return problem;
  await deleteProgress(machine);
  const { proxy } = await registerProxy({ ...admin, address, redis });
  // An earlier machine with this address may have been drained.
  if (proxy.isDrained) await undrainProxy({ ...admin, address });
  return null;
}

async function createFirstCluster(machine: Machine): Promise<string | null> {
  const { admin } = machine;
  const { bundle } = machine.state;
  const options = { ...admin, cluster: bundle.cluster };
  const { clusters, proxies } = (await getStatus(admin)).snapshot;
  if (clusters.length === 0) {
    if (proxies.filter(isSpare).length < 2)
      return 'fewer than two machines are healthy. See "undermoon status"';
    const servers = proxies.flatMap(({ nodes, isFailed }) => (isFailed ? [] : nodes));
    const used = servers.find(({ keyCount }) => keyCount !== 0);
    if (used !== undefined)
      return `${used.address} may have data, which "undermoon cluster create" would delete`;
    await createCluster({ ...options, nodes: 4, durability: 'replicated' });
  } else if (!clusters.some((name) => name === bundle.cluster)) return null;
  // Machines that join later must not undo an operator's change.
  const meta = await machine.withBroker((broker) => broker.cluster(bundle.cluster));
  const missing = Object.entries(getMemorySettings(bundle)).filter(
    ([name]) => meta?.config.redis?.[name] === undefined,
  );
  if (missing.length > 0)
    await changeSettings({ ...options, settings: Object.fromEntries(missing) });
  return null;
}

async function findOwnProblem({ admin, proxyAddress }: Machine): Promise<string | null> {
  const { snapshot, clusters } = await getStatus(admin);
  const own = snapshot.proxies.find(({ address }) => address === proxyAddress);
  if (own === undefined)
    refuse(
      'this machine was removed from the cluster. Run "undermoon machine reset", then join with a new token',
    );
  const health = getProxyHealth({ ...own, isDrained: false });
  const problem = clusters.find(({ name }) => name === own.cluster)?.problems[0];
  return (
    problem ??
    (health === 'ok'
      ? null
      : `the proxy is ${health}. See "undermoon status", and check the firewall`)
  );
}
