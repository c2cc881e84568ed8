import { randomBytes } from 'node:crypto';
import type { ClusterMemory, MetaStore } from '@undermoon/broker-api';
import {
  type BrokerClient,
  BrokerClientError,
  createBrokerClient,
} from '@undermoon/broker-api/client';
import {
  type ClusterName,
  type Durability,
  parseClusterName,
  parseNodeAddress,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { KINDS, type KubernetesClient, KubernetesError } from '@undermoon/kubernetes-client';
import { type Logger, unreachable } from '@undermoon/runtime';
import { getObjectNames, PORTS } from '../core/names.ts';
import { buildPasswordSecret } from '../core/objects/protection.ts';
import { buildDesiredObjects } from '../core/objects/desired.ts';
import {
  parseClaim,
  isNodeReady,
  parsePod,
  type ObservedPod,
  parseWorkload,
  type ObservedState,
} from '../core/plan/observed-state.ts';
import { isShrinking, findShrinkBlocker } from '../core/plan/capacity.ts';
import { listColocatedPods, parseAvailableNode } from '../core/plan/separation.ts';
import { computeStatus, type UndermoonStatus } from '../core/plan/status.ts';
import { type ReconcileStep, planSteps, computeStorageReplicas } from '../core/plan/steps.ts';
import type { Undermoon } from '../core/resource.ts';
import { applyDesired, listOwned, type OwnedObjects } from './object-sync.ts';

const BROKER_TIMEOUT_MS = 5000;
const NO_ACTIONS = { stepError: null, hasChanged: false, tooSmall: null };

/** Result of one reconcile pass. */
export interface ReconcileResult {
  readonly status: UndermoonStatus;
  /** True if the pass changed something, so the next one should run soon. */
  readonly hasActed: boolean;
}

/** Reconciles one cluster. The only state kept between passes is the broker client. */
export class Reconciler {
  readonly #kubernetes: KubernetesClient;
  readonly #logger: Logger;
  #broker: { readonly token: string; readonly client: BrokerClient } | null = null;

  constructor(kubernetes: KubernetesClient, logger: Logger) {
    this.#kubernetes = kubernetes;
    this.#logger = logger;
  }

  /** Runs one reconcile pass. Rejects with `KubernetesError` if an API request fails. */
  async run(resource: Undermoon, now: number): Promise<ReconcileResult> {
    const { state: initial, owned } = await this.#observe(resource, now);
    if (resource.spec.paused)
      return { status: computeStatus(initial, NO_ACTIONS, formatTimestamp(now)), hasActed: false };
    const tooSmall = findShrinkBlocker(initial);
    const state = tooSmall === null ? initial : { ...initial, resource: tooSmall.resource };
    const changed = await this.#applyAll(state, owned);
    if (changed.length > 0) this.#logger.info({ objects: changed }, 'applied Kubernetes objects');
    const steps = planSteps(state);
    const stepError = await this.#executeSteps(resource, steps);
    const actions = {
      stepError,
      hasChanged: changed.length > 0,
      tooSmall: tooSmall?.message ?? null,
    };
    return {
      status: computeStatus(state, actions, formatTimestamp(now)),
      hasActed: changed.length > 0 || steps.length > 0,
    };
  }

  async close(): Promise<void> {
    await this.#broker?.client.close();
    this.#broker = null;
  }

  async #observe(
    resource: Undermoon,
    now: number,
  ): Promise<{ state: ObservedState; owned: OwnedObjects }> {
    // Query the broker before listing pods, so that a proxy drained by its preStop hook is always seen together
    // with its terminating pod.
    if (this.#broker === null) {
      this.#updateBrokerClient(resource, await listOwned(this.#kubernetes, resource));
    }
    const store = await this.#fetchStore();
    const owned = await listOwned(this.#kubernetes, resource);
    const pods = parsePods(owned);
    this.#updateBrokerClient(resource, owned);
    const state: ObservedState = {
      resource,
      now,
      store,
      pods,
      sets: [...owned.of(KINDS.statefulSet), ...owned.of(KINDS.deployment)].map(parseWorkload),
      claims: owned.of(KINDS.persistentVolumeClaim).map(parseClaim),
      nodes: await this.#fetchNodeReadiness(
        pods.filter(({ deletionDeadline }) => deletionDeadline !== null),
      ),
      availableNodes: [],
      hasPasswords: readBrokerToken(owned, resource) !== null,
      memory: null,
    };
    const memory = isShrinking(state) ? await this.#fetchMemory(resource) : null;
    const isColocated = listColocatedPods(state).length > 0;
    const availableNodes = isColocated ? await this.#fetchAvailableNodes(resource) : [];
    return { state: { ...state, memory, availableNodes }, owned };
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
  #updateBrokerClient(resource: Undermoon, owned: OwnedObjects): void {
    const token = readBrokerToken(owned, resource);
    const brokers = parsePods(owned)
      .filter(
        ({ component, isReady, deletionDeadline }) =>
          component === 'broker' && isReady && deletionDeadline === null,
      )
      .flatMap(({ ip }) =>
        ip === null ? [] : [`${ip.includes(':') ? `[${ip}]` : ip}:${PORTS.broker}`],
      );
    if (token === null) return;
    if (this.#broker?.token !== token) {
      void this.#broker?.client.close();
      const client = createBrokerClient({ brokers, token, timeoutMs: BROKER_TIMEOUT_MS });
      this.#broker = { token, client };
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
    try {
      return name === null ? null : ((await this.#broker?.client.clusterMemory(name)) ?? null);
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      return null;
    }
  }

  async #applyAll(state: ObservedState, owned: OwnedObjects): Promise<readonly string[]> {
    const { resource } = state;
    const desired = buildDesiredObjects(resource, computeStorageReplicas(state));
    const hasPods = state.pods.some(({ component }) => component === 'storage');
    if (!state.hasPasswords && !hasPods) {
      // Create the Secret only once: running pods keep using the original passwords.
      const secret = buildPasswordSecret(resource, () => randomBytes(24).toString('base64url'));
      await this.#kubernetes.create(KINDS.secret, secret);
    }
    return applyDesired(this.#kubernetes, desired, owned);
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
      case 'delete-claim': {
        const kind = step.kind === 'delete-pod' ? KINDS.pod : KINDS.persistentVolumeClaim;
        const { name, uid, graceSeconds } = step;
        const options = { uid, ...(graceSeconds === undefined ? {} : { graceSeconds }) };
        await this.#kubernetes.remove(kind, name, namespace, options);
        return;
      }
      default: {
        const client = this.#broker?.client;
        if (client !== undefined) await executeBrokerStep(client, resource, step);
      }
    }
  }
}

type BrokerStep = Exclude<ReconcileStep, { kind: 'delete-pod' | 'delete-claim' }>;

async function executeBrokerStep(
  broker: BrokerClient,
  resource: Undermoon,
  step: BrokerStep,
): Promise<void> {
  const name = parseClusterName(resource.spec.clusterName);
  if (name === null) throw new Error('clusterName passed CRD validation but is invalid');
  switch (step.kind) {
    case 'register':
      return register(broker, step.address, step.index);
    case 'unregister':
      return broker.removeProxy(step.address);
    case 'drain':
      return broker.drainProxy(step.address);
    case 'undrain':
      return broker.undrainProxy(step.address);
    case 'create-cluster':
      await broker.createCluster(name, step.nodes);
      return setDurability(broker, name, resource.spec.durability);
    case 'set-durability':
      return setDurability(broker, name, step.durability);
    case 'scale':
      return broker.scaleCluster(name, step.nodes);
    case 'remove-free':
      return broker.deleteFreeNodes(name);
    default:
      return unreachable(step);
  }
}

const setDurability = (
  broker: BrokerClient,
  name: ClusterName,
  durability: Durability,
): Promise<void> => broker.changeClusterConfig(name, [['durability', durability]]);

async function register(broker: BrokerClient, address: NodeAddress, index: number): Promise<void> {
  try {
    await broker.addProxy({ proxyAddress: address, nodes: getBackendAddresses(address), index });
  } catch (error) {
    // Registering a known proxy again clears its failure reports, which is the intent here.
    const isRegistered = error instanceof BrokerClientError && error.code === 'ALREADY_EXISTED';
    if (!isRegistered) throw error;
  }
}

function getBackendAddresses(proxy: NodeAddress): readonly [NodeAddress, NodeAddress] {
  const host = proxy.slice(0, proxy.lastIndexOf(':'));
  const [first, second] = PORTS.redis.map((port) => parseNodeAddress(`${host}:${port}`));
  if (!first || !second) throw new Error(`invalid host name: ${host}`);
  return [first, second];
}

/** Returns the broker token, or `null` if the Secret or its key is missing. */
function readBrokerToken(owned: OwnedObjects, resource: Undermoon): string | null {
  const { passwords } = getObjectNames(resource);
  const secret = owned.of(KINDS.secret).find(({ metadata }) => metadata.name === passwords);
  const data = secret?.['data'];
  if (typeof data !== 'object' || data === null || !('broker-token' in data)) return null;
  const token = data['broker-token'];
  return typeof token === 'string' ? Buffer.from(token, 'base64').toString() : null;
}

const parsePods = (owned: OwnedObjects): readonly ObservedPod[] =>
  owned.of(KINDS.pod).map((pod) => parsePod(pod, Date.parse));

/** Formats a time as a Kubernetes timestamp (RFC 3339, without fractional seconds). */
export const formatTimestamp = (unixMs: number): string =>
  new Date(unixMs).toISOString().replace(/\.\d+/, '');
