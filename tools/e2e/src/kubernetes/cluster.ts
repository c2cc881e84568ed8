import { KINDS, type KubernetesObject } from '@undermoon/kubernetes-client';
import { UNDERMOON, type UndermoonStatus } from '@undermoon/operator-core';
import { RawClient, until } from '@undermoon/testkit';
import { z } from 'zod';
import { ask } from '../node-facts.ts';
import type { Target } from './target.ts';

const statusSchema: z.ZodType<UndermoonStatus> = z.looseObject({
  observedGeneration: z.number(),
  phase: z.string(),
  message: z.string(),
  selector: z.string(),
  chunkNumber: z.number(),
  readyPods: z.string(),
  created: z.boolean(),
  conditions: z.array(
    z.object({
      type: z.string(),
      status: z.enum(['True', 'False']),
      reason: z.string(),
      message: z.string(),
      lastTransitionTime: z.string(),
      observedGeneration: z.number(),
    }),
  ),
});

const podSchema = z.object({
  spec: z.object({
    nodeName: z.string().optional(),
    containers: z.array(z.object({ image: z.string() })),
  }),
  status: z.object({
    podIP: z.string().optional(),
    conditions: z.array(z.object({ type: z.string(), status: z.string() })).default([]),
  }),
});

/** A pod, as far as scenarios mind. */
export interface Pod {
  readonly name: string;
  readonly uid: string;
  readonly node: string | null;
  readonly ip: string | null;
  readonly isReady: boolean;
  readonly isEnding: boolean;
}

const FIELDS = { fieldManager: 'kubernetes-test' };
const POLL_MS = 500;

/** One resource, and what belongs to it. */
export class TestedCluster {
  readonly #target: Target;
  readonly name: string;
  readonly namespace: string;
  #spec: Readonly<Record<string, unknown>>;

  constructor(
    target: Target,
    namespace: string,
    name: string,
    spec: Readonly<Record<string, unknown>>,
  ) {
    this.#target = target;
    this.namespace = namespace;
    this.name = name;
    this.#spec = { clusterName: name, ...spec };
  }

  /** The port of all clients. */
  readonly port = 5299;

  /** Changes what is wanted, as somebody with `kubectl apply` would. */
  async apply(changes: Readonly<Record<string, unknown>> = {}): Promise<void> {
    const spec = { ...this.#spec, ...changes };
    const { name, namespace } = this;
    const { apiVersion, kind } = UNDERMOON;
    await this.#target.kubernetes.apply(
      UNDERMOON,
      { apiVersion, kind, metadata: { name, namespace }, spec },
      FIELDS,
    );
    this.#spec = spec;
  }

  async object(): Promise<KubernetesObject | null> {
    return this.#target.kubernetes.get(UNDERMOON, this.name, this.namespace);
  }

  /** Null before the operator saw it. */
  async status(): Promise<UndermoonStatus | null> {
    const parsed = statusSchema.safeParse((await this.object())?.['status']);
    return parsed.success ? parsed.data : null;
  }

  /** Waits until the operator says of the newest version that all is well. */
  async untilReady(timeoutMs: number): Promise<void> {
    await this.untilStatus('the cluster is ready', timeoutMs, ({ phase }) => phase === 'Ready');
  }

  /** Waits until what the operator says of the newest version is as expected. */
  async untilStatus(
    what: string,
    timeoutMs: number,
    isExpected: (status: UndermoonStatus) => boolean,
  ): Promise<void> {
    const probe = async (): Promise<boolean> => {
      const object = await this.object();
      const { data: status } = statusSchema.safeParse(object?.['status']);
      if (status === undefined) throw new Error('no status');
      const isNew = status.observedGeneration === object?.metadata.generation;
      if (isNew && isExpected(status)) return true;
      throw new Error(`${status.phase}: ${status.message} (${status.readyPods} pods are ready)`);
    };
    await until(what, probe, { timeoutMs, intervalMs: POLL_MS });
  }

  async pods(component: string): Promise<readonly Pod[]> {
    const labelSelector = `app.kubernetes.io/instance=${this.name},app.kubernetes.io/component=${component}`;
    const filter = { namespace: this.namespace, labelSelector };
    const { items } = await this.#target.kubernetes.list(KINDS.pod, filter);
    return items.map((item) => {
      const { spec, status } = podSchema.parse(item);
      const isReady = status.conditions.some(
        ({ type, status: is }) => type === 'Ready' && is === 'True',
      );
      const { name, uid = '', deletionTimestamp } = item.metadata;
      return {
        name,
        uid,
        node: spec.nodeName ?? null,
        ip: status.podIP ?? null,
        isReady,
        isEnding: deletionTimestamp !== undefined,
      };
    });
  }

  /** A pod by its name. */
  async pod(name: string): Promise<Pod> {
    const component = /-(broker|coordinator)-/.exec(name)?.[1] ?? 'storage';
    const found = (await this.pods(component)).find((pod) => pod.name === name);
    if (found === undefined) throw new Error(`there is no pod ${name}`);
    return found;
  }

  /** Waits until another pod of the same name is ready. */
  async untilReplaced({ name, uid }: Pod, timeoutMs: number): Promise<void> {
    const probe = async (): Promise<boolean> => {
      const pod = await this.pod(name);
      return pod.uid !== uid && pod.isReady;
    };
    await until(`${name} is there again`, probe, { timeoutMs, intervalMs: POLL_MS });
  }

  /** Addresses of proxies, for clients that look up names on their own. */
  async proxies(): Promise<readonly string[]> {
    const pods = await this.pods('storage');
    return pods.flatMap(({ ip, isReady }) =>
      ip !== null && isReady ? [`${ip}:${this.port}`] : [],
    );
  }

  /** The service that clients know. */
  get service(): string {
    return `${this.name}.${this.namespace}.svc.cluster.local:${this.port}`;
  }

  /** A proxy by the name of its pod. */
  proxyIn(pod: string): string {
    return `${pod}.${this.name}-storage.${this.namespace}.svc.cluster.local:${this.port}`;
  }

  /** How many masters a storage pod has. */
  async mastersIn(pod: string): Promise<number> {
    const reply = await ask(this.proxyIn(pod), 'CLUSTER', 'NODES');
    if (reply.type !== 'bulk') throw new Error(`${pod} does not tell its nodes`);
    const lines = reply.value.toString().split('\n');
    return lines.filter((line) => line.includes('myself') && line.includes('master')).length;
  }

  /** Ends a Redis server in a storage pod without a word to its proxy. */
  async killRedis(pod: string, port: number): Promise<void> {
    const secret = await this.#target.kubernetes.get(
      KINDS.secret,
      `${this.name}-passwords`,
      this.namespace,
    );
    const { data } = z.object({ data: z.record(z.string(), z.string()) }).parse(secret);
    const password = Buffer.from(data['redis-password'] ?? '', 'base64').toString();
    const { ip } = await this.pod(pod);
    await using client = await RawClient.connect(`${ip}:${port}`);
    await client.command('AUTH', password);
    // It has no time to answer.
    await client.command('SHUTDOWN', 'NOSAVE', 'NOW', 'FORCE').catch(() => undefined);
  }

  async remove(): Promise<void> {
    await this.#target.kubernetes.remove(UNDERMOON, this.name, this.namespace);
  }

  /** Waits until the resource is gone. */
  async untilGone(timeoutMs: number): Promise<void> {
    const isGone = async (): Promise<boolean> => (await this.object()) === null;
    await until(`${this.name} is gone`, isGone, { timeoutMs, intervalMs: POLL_MS });
  }
}
