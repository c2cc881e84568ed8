import { randomBytes } from 'node:crypto';
import type { ClusterMemory, MetaStore, RoleStatus } from '@undermoon/broker-api';
import {
  type BrokerClient,
  BrokerClientError,
  createBrokerClient,
} from '@undermoon/broker-api/client';
import {
  HOST_PORTS,
  parseClusterName,
  parseNodeAddress,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import {
  KINDS,
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { formatTime, unreachable, type Logger, type TlsOptions } from '@undermoon/runtime';
import { ARCHIVER_TOKEN, getComponent, getObjectNames, serviceHost } from '../core/names.ts';
import {
  buildPasswordSecret,
  findSecretProblem,
  locateCredential,
  readSecretLines,
  type SecretValues,
} from '../core/objects/secrets.ts';
import { buildDesiredObjects, listDerivedObjects } from '../core/objects/desired.ts';
import {
  parseClaim,
  isNodeReady,
  parsePod,
  type ObservedPod,
  parseWorkload,
  type ObservedState,
} from '../core/plan/observed-state.ts';
import { planBackup } from '../core/plan/backup.ts';
import { isShrinking, findShrinkBlocker } from '../core/plan/capacity.ts';
import {
  FAILED_CREATE,
  findCreationFailure,
  isMissingPods,
} from '../core/plan/creation-failure.ts';
import { holdTemplates } from '../core/plan/image-support.ts';
import { findLayoutChange } from '../core/plan/layout-change.ts';
import { listControlMembers } from '../core/plan/locations.ts';
import { getRole, listMembers } from '../core/plan/members.ts';
import { listColocatedPods, parseAvailableNode } from '../core/plan/separation.ts';
import { planStandby } from '../core/plan/standby.ts';
import { computeStatus, type UndermoonStatus } from '../core/plan/status.ts';
import { type ReconcileStep, planSteps, computeSetSizes } from '../core/plan/steps.ts';
import { listManagedUsers } from '../core/plan/users.ts';
import { checkVolumes, planVolumes } from '../core/plan/volumes.ts';
import type { Undermoon } from '../core/resource.ts';
import { getLayout } from '../core/shape.ts';
import { FailoverEvents } from './events.ts';
import { ImageCheck } from './image-check.ts';
import { LocationSync } from './location-sync.ts';
import {
  applyClaims,
  applyDesired,
  checkNamesAreFree,
  ConflictError,
  describeRejection,
  listOwned,
  type OwnedObjects,
  removeSurplus,
} from './object-sync.ts';
import { fetchSecrets } from './secret-values.ts';
import { lockOutClients, syncUsers } from './user-sync.ts';

const BROKER_TIMEOUT_MS = 5000;
/** A resource chooses its broker's image, and must not be able to exhaust the memory of the shared operator. */
const BROKER_RESPONSE_BYTES_MAX = 8 * 1024 * 1024;
const NO_ACTIONS = { stepError: null, rejection: null, hasChanged: false, tooSmall: null };

interface Observation {
  readonly state: ObservedState;
  readonly owned: OwnedObjects;
  readonly secrets: SecretValues;
}

/** Result of one reconcile pass. */
export interface ReconcileResult {
  readonly status: UndermoonStatus;
  /** True if the pass changed something, so the next one should run soon. */
  readonly hasActed: boolean;
}

/** Reconciles one cluster. Between passes, it keeps only the broker client and what saves requests. */
export class Reconciler {
  readonly #kubernetes: KubernetesClient;
  readonly #logger: Logger;
  readonly #locations = new LocationSync();
  readonly #failovers = new FailoverEvents();
  readonly #imageCheck = new ImageCheck();
  #broker: { readonly settings: string; readonly client: BrokerClient } | null = null;

  constructor(kubernetes: KubernetesClient, logger: Logger) {
    this.#kubernetes = kubernetes;
    this.#logger = logger;
  }

  /** Runs one reconcile pass. Rejects with `KubernetesError` if an API request fails, or with `ConflictError`. */
  async run(resource: Undermoon, now: number): Promise<ReconcileResult> {
    const { state: initial, owned, secrets } = await this.#observe(resource, now);
    if (this.#broker !== null && initial.store !== null)
      await this.#failovers.run(this.#kubernetes, this.#broker.client, initial, this.#logger);
    const layoutChange = findLayoutChange(initial, owned.all);
    if (layoutChange !== null) throw new ConflictError(layoutChange);
    const backup = planBackup(initial, owned.all, secrets);
    const standby = planStandby(initial, owned.all, secrets);
    if (resource.spec.paused) {
      const managed = listManagedUsers(resource);
      const users = { reason: 'Pending', message: 'reconciliation is paused', managed } as const;
      const volumes = checkVolumes(resource, owned.all, null);
      const actions = { ...NO_ACTIONS, users, backup, standby, volumes };
      const status = computeStatus(initial, actions, formatTime(now, 'seconds'));
      return { status, hasActed: false };
    }
    const tooSmall = findShrinkBlocker(initial);
    const state = tooSmall === null ? initial : { ...initial, resource: tooSmall.resource };
    const sizes = computeSetSizes(state);
    const desired = buildDesiredObjects(
      state.resource,
      sizes,
      { ...backup, ...standby },
      listControlMembers(state),
      listInSyncPods(state),
    );
    const needed = [...desired, ...listDerivedObjects(resource, sizes)];
    await checkNamesAreFree(this.#kubernetes, resource, needed, owned);
    const credentials = await this.#generateCredentials(state, secrets);
    const plan = planVolumes(resource, desired, owned.all);
    const volumes = checkVolumes(resource, owned.all, await applyClaims(this.#kubernetes, plan));
    const objects = holdTemplates(resource, state.imageSupport, plan.objects, (each) =>
      owned.find(each),
    );
    // Once storage pods exist, credentials are no longer generated, so create nothing without them.
    const { changed, rejection } =
      credentials.rejection === null
        ? await applyDesired(this.#kubernetes, objects, owned)
        : { changed: [], rejection: credentials.rejection };
    await removeSurplus(this.#kubernetes, resource, desired, owned);
    if (changed.length > 0) this.#logger.info({ objects: changed }, 'applied Kubernetes objects');
    // Do not start to roll out a spec that was only partly accepted.
    const steps = planSteps(state).filter(
      ({ kind }) => rejection === null || (kind !== 'drain' && kind !== 'restart-pod'),
    );
    steps.push(...backup.steps);
    const stepError = await this.#executeSteps(resource, steps);
    const broker = this.#broker?.client ?? null;
    if (broker !== null) await this.#locations.run(this.#kubernetes, broker, state, this.#logger);
    const users = backup.isRestoring
      ? await lockOutClients(broker, state)
      : await syncUsers(broker, state, secrets, this.#logger);
    const actions = {
      users,
      backup,
      standby,
      volumes,
      stepError,
      rejection,
      // Disruption budgets follow the state of the pods, not only the spec.
      hasChanged: changed.some((name) => !name.startsWith('PodDisruptionBudget ')),
      tooSmall: tooSmall?.message ?? null,
    };
    return {
      status: computeStatus(
        credentials.isGenerated ? { ...state, secretProblem: null } : state,
        actions,
        formatTime(now, 'seconds'),
      ),
      hasActed: changed.length > 0 || steps.length > 0 || users.reason === 'Pending',
    };
  }

  async close(): Promise<void> {
    await this.#broker?.client.close();
    this.#broker = null;
  }

  async #observe(resource: Undermoon, now: number): Promise<Observation> {
    const secrets = await fetchSecrets(this.#kubernetes, resource);
    // Query the broker before listing pods, so that a proxy drained by its preStop hook is always seen together
    // with its terminating pod.
    if (this.#broker === null) {
      this.#updateBrokerClient(resource, await listOwned(this.#kubernetes, resource), secrets);
    }
    const store = await this.#fetchStore();
    const owned = await listOwned(this.#kubernetes, resource);
    const pods = parsePods(owned);
    this.#updateBrokerClient(resource, owned, secrets);
    const workloads = [...owned.of(KINDS.statefulSet), ...owned.of(KINDS.deployment)].filter(
      isEssential,
    );
    const sets = workloads.map(parseWorkload);
    const state: ObservedState = {
      resource,
      now,
      store,
      pods,
      sets,
      imageSupport: await this.#imageCheck.run(this.#broker?.client ?? null, {
        resource,
        sets,
        pods,
      }),
      creationFailure: await this.#fetchCreationFailure(resource, workloads, pods),
      claims: owned.of(KINDS.persistentVolumeClaim).map(parseClaim),
      nodes: await this.#fetchNodeReadiness(
        pods.filter(({ deletionDeadline }) => deletionDeadline !== null),
      ),
      availableNodes: [],
      secretProblem: findSecretProblem(resource, secrets),
      problems: (store && (await this.#ask((one) => one.call('problems')))?.problems) ?? [],
      memory: null,
      standby: null,
    };
    const memory = isShrinking(state) ? await this.#fetchMemory(resource) : null;
    const isColocated = listColocatedPods(state).length > 0;
    const availableNodes = isColocated ? await this.#fetchAvailableNodes(resource) : [];
    const standby = getRole(state) === 'standby' ? await this.#fetchStandby(resource) : null;
    return { state: { ...state, memory, availableNodes, standby }, owned, secrets };
  }

  async #fetchCreationFailure(
    { namespace }: Undermoon,
    workloads: readonly KubernetesObject[],
    pods: readonly ObservedPod[],
  ): Promise<string | null> {
    const filter = {
      namespace,
      fieldSelector: `reason=${FAILED_CREATE},involvedObject.kind=StatefulSet`,
    };
    const events = workloads.some((workload) => isMissingPods(workload, pods))
      ? (await this.#kubernetes.list(KINDS.event, filter)).items
      : [];
    const failures = workloads.map((each) => findCreationFailure(each, pods, events, Date.parse));
    return failures.find((failure) => failure !== null) ?? null;
  }

  async #fetchAvailableNodes({ spec }: Undermoon): Promise<ObservedState['availableNodes']> {
    const { items } = await this.#kubernetes.list(KINDS.node);
    return items.flatMap((node) => parseAvailableNode(node, spec, Date.parse) ?? []);
  }

  async #fetchNodeReadiness(pods: ObservedState['pods']): Promise<ReadonlyMap<string, boolean>> {
    const names = new Set(pods.flatMap(({ node }) => (node === null ? [] : [node])));
    const entries = await Promise.all(
      [...names].map(async (name): Promise<[string, boolean]> => {
        const node = await this.#kubernetes.get(KINDS.node, name);
        return [name, node !== null && isNodeReady(node)];
      }),
    );
    return new Map(entries);
  }

  // Use pod IPs, because the operator may not be able to resolve the cluster's DNS names.
  #updateBrokerClient(resource: Undermoon, owned: OwnedObjects, secrets: SecretValues): void {
    const [token] = readSecretLines(secrets, locateCredential(resource, 'broker-token'));
    const tls = getTlsOptions(resource, secrets);
    const brokers = parsePods(owned)
      .filter(
        ({ component, isReady, deletionDeadline }) =>
          component === 'broker' && isReady && deletionDeadline === null,
      )
      .flatMap(({ ip }) =>
        ip === null ? [] : [`${ip.includes(':') ? `[${ip}]` : ip}:${HOST_PORTS.broker}`],
      );
    if (token === undefined || tls === null) return;
    const settings = JSON.stringify([token, tls]);
    if (this.#broker?.settings !== settings) {
      void this.#broker?.client.close();
      const client = createBrokerClient({
        brokers,
        token,
        tls,
        timeoutMs: BROKER_TIMEOUT_MS,
        responseBytesMax: BROKER_RESPONSE_BYTES_MAX,
      });
      this.#broker = { settings, client };
    }
    this.#broker.client.setBrokers(brokers);
  }

  async #fetchStore(): Promise<MetaStore | null> {
    const client = this.#broker?.client;
    if (client === undefined || client.brokers.length === 0) return null;
    try {
      return await client.store();
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      this.#logger.warn({ code: error.code }, 'failed to fetch metadata from the brokers');
      return null;
    }
  }

  async #fetchMemory({ spec }: Undermoon): Promise<ClusterMemory | null> {
    const name = parseClusterName(spec.clusterName);
    return name === null ? null : this.#ask((broker) => broker.clusterMemory(name));
  }

  async #fetchStandby({ spec }: Undermoon): Promise<RoleStatus | null> {
    const reply = await this.#ask((broker) => broker.call('clusterRoles'));
    return reply?.roles.find(({ cluster }) => cluster === spec.clusterName) ?? null;
  }

  /** Returns `null` if the brokers do not answer. */
  async #ask<T>(request: (broker: BrokerClient) => Promise<T>): Promise<T | null> {
    try {
      return this.#broker && (await request(this.#broker.client));
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      return null;
    }
  }

  /** Creates the Secret of a new cluster. It is never replaced, because running pods use its values. */
  async #generateCredentials(
    { resource, pods }: ObservedState,
    secrets: SecretValues,
  ): Promise<{ readonly isGenerated: boolean; readonly rejection: string | null }> {
    const isProvided =
      resource.spec.credentialsSecret !== undefined ||
      secrets.has(getObjectNames(resource).passwords);
    if (isProvided || pods.some(({ component }) => component === 'storage')) {
      return { isGenerated: false, rejection: null };
    }
    const secret = buildPasswordSecret(resource, () => randomBytes(24).toString('hex'));
    try {
      await this.#kubernetes.create(KINDS.secret, secret);
      return { isGenerated: true, rejection: null };
    } catch (error) {
      return { isGenerated: false, rejection: describeRejection(secret, error) };
    }
  }

  /** Executes the steps in order until one fails. Returns its error message, or `null` if all succeeded. */
  async #executeSteps(
    resource: Undermoon,
    steps: readonly ReconcileStep[],
  ): Promise<string | null> {
    for (const step of steps) {
      try {
        this.#logger.info({ step }, 'executing reconcile step');
        await this.#executeStep(resource, step);
      } catch (error) {
        const isRequestError =
          error instanceof BrokerClientError || error instanceof KubernetesError;
        if (!isRequestError) throw error;
        this.#logger.warn({ step: step.kind, reason: error.message }, 'reconcile step failed');
        return error.message;
      }
    }
    return null;
  }

  async #executeStep(resource: Undermoon, step: ReconcileStep): Promise<void> {
    const { namespace } = resource;
    switch (step.kind) {
      case 'delete-pod':
      case 'restart-pod':
      case 'delete-claim': {
        const kind = step.kind === 'delete-claim' ? KINDS.persistentVolumeClaim : KINDS.pod;
        const { name, uid, graceSeconds } = step;
        const options = { uid, ...(graceSeconds === undefined ? {} : { graceSeconds }) };
        await this.#kubernetes.remove(kind, name, namespace, options);
        return;
      }
      case 'delete-job': {
        const { restore } = getObjectNames(resource);
        return this.#kubernetes.remove(KINDS.job, restore, namespace, { uid: step.uid });
      }
      default: {
        const client = this.#broker?.client;
        if (client !== undefined) await executeBrokerStep(client, resource, step);
      }
    }
  }
}

function listInSyncPods(state: ObservedState): string[] {
  return listMembers(state).flatMap(({ pod, isInSync }) => (isInSync ? pod.name : []));
}

type BrokerStep = Exclude<ReconcileStep, { uid: string | undefined }>;

async function executeBrokerStep(
  broker: BrokerClient,
  resource: Undermoon,
  step: BrokerStep,
): Promise<void> {
  const name = parseClusterName(resource.spec.clusterName);
  if (name === null) throw new Error('clusterName passed CRD validation but is invalid');
  switch (step.kind) {
    case 'register':
      return register(broker, resource, step.address, step.index);
    case 'unregister':
      return broker.removeProxy(step.address);
    case 'drain':
      return broker.drainProxy(step.address);
    case 'undrain':
      return broker.undrainProxy(step.address);
    case 'create-cluster':
      return broker.createCluster(name, { ...step.size, durability: resource.spec.durability });
    case 'configure':
      return broker.changeClusterConfig(name, step.changes);
    case 'change-shape':
      await broker.changeShape(name, step.shape);
      return;
    case 'scale':
      return broker.scaleCluster(name, step.nodes);
    case 'remove-free':
      return broker.deleteFreeNodes(name);
    case 'end-backup':
      await broker.changeClusterConfig(name, { backup_archive_id: '' });
      return broker.revokeToken(ARCHIVER_TOKEN);
    default:
      return unreachable(step);
  }
}

async function register(
  broker: BrokerClient,
  resource: Undermoon,
  address: NodeAddress,
  index: number,
): Promise<void> {
  const nodes = getLayout(resource).redisPorts.map((port) => withPort(address, port));
  const replicaAddress = withPort(address, HOST_PORTS.replica);
  try {
    await broker.addProxy({
      proxyAddress: address,
      replicaAddress,
      nodes,
      index,
      cluster: resource.spec.clusterName,
    });
  } catch (error) {
    // Registering a known proxy again clears its failure reports, which is the intent here.
    const isRegistered = error instanceof BrokerClientError && error.code === 'ALREADY_EXISTED';
    if (!isRegistered) throw error;
  }
}

function withPort(proxy: NodeAddress, port: number): NodeAddress {
  const host = proxy.slice(0, proxy.lastIndexOf(':'));
  const address = parseNodeAddress(`${host}:${port}`);
  if (address === null) throw new Error(`invalid host name: ${host}`);
  return address;
}

/**
 * Brokers are reached by IP address, so their certificate is verified against the name of their Service.
 * @returns `null` if the CA is needed but missing.
 */
function getTlsOptions(resource: Undermoon, secrets: SecretValues): TlsOptions | null {
  const { tls } = resource.spec;
  if (tls === undefined) return {};
  const ca = secrets.get(tls.secretName)?.get('ca.crt');
  if (typeof ca !== 'string') return null;
  return { ca, serverName: serviceHost(resource, getObjectNames(resource).broker) };
}

/** A failing archiver, restore or standby must not hold up rollouts and repairs, so only their own plans see them. */
const isEssential = ({ metadata }: KubernetesObject): boolean =>
  !['backup', 'restore', 'standby'].includes(getComponent(metadata));

const parsePods = (owned: OwnedObjects): readonly ObservedPod[] =>
  owned
    .of(KINDS.pod)
    .filter(isEssential)
    .map((pod) => parsePod(pod, Date.parse));
