import { type BrokerClient, createBrokerClient } from '@undermoon/broker-api/client';
import { KUBERNETES_PROXY_PORT } from '@undermoon/cluster-meta';
import { KINDS, type KubernetesObject } from '@undermoon/kubernetes-client';
import { createAuthority, issueCertificate } from '@undermoon/machine/certificates';
import { UNDERMOON, type UndermoonStatus } from '@undermoon/operator-core';
import { RawClient, until, within } from '@undermoon/testkit';
import { z } from 'zod';
import { PUBLIC_NAME } from './external-clients.ts';
import type { Target } from './target.ts';

const statusSchema: z.ZodType<UndermoonStatus> = z.looseObject({
  observedGeneration: z.number(),
  phase: z.string(),
  message: z.string(),
  selector: z.string(),
  layout: z.string(),
  shards: z.number(),
  replicasPerShard: z.number(),
  scale: z.number(),
  readyPods: z.string(),
  created: z.boolean(),
  restore: z.enum(['None', 'Pending', 'Completed']),
  role: z.string(),
  standbyLocation: z.string(),
  standbyLag: z.string(),
  users: z.array(z.string()),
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

/** The pod fields that scenarios use. */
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
const QUERY_MS = 2000;

/** An Undermoon custom resource and the objects it owns. */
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

  /** The client port of the proxies. */
  readonly port: number = KUBERNETES_PROXY_PORT;

  /** Updates the spec, like `kubectl apply`. */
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

  /** Returns the status, or `null` if the operator has not set one yet. */
  async status(): Promise<UndermoonStatus | null> {
    const parsed = statusSchema.safeParse((await this.object())?.['status']);
    return parsed.success ? parsed.data : null;
  }

  /** Waits until the latest generation is reported as `Ready`. */
  async untilReady(timeoutMs: number): Promise<void> {
    await this.untilStatus('the cluster is ready', timeoutMs, ({ phase }) => phase === 'Ready');
  }

  /** Waits until the status of the latest generation satisfies `isExpected`. */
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

  /** Waits until a condition has this reason, and returns its message. */
  async untilCondition(type: string, reason: string, timeoutMs: number): Promise<string> {
    let message: string | undefined;
    await this.untilStatus(`${type} has the reason ${reason}`, timeoutMs, ({ conditions }) => {
      message = conditions.find((one) => one.type === type && one.reason === reason)?.message;
      return message !== undefined;
    });
    return message ?? '';
  }

  /** Lists the messages of the resource's Events with this reason. */
  async listEvents(reason: string): Promise<readonly string[]> {
    const { items } = await this.#target.kubernetes.list(KINDS.event, {
      namespace: this.namespace,
    });
    return items
      .filter(
        (event) => event['reason'] === reason && event.metadata.name.startsWith(`${this.name}.`),
      )
      .map((event) => String(event['message']));
  }

  /** Connects with the admin token. Pass the CA if the cluster has TLS. */
  async connectToBroker(ca?: string): Promise<BrokerClient> {
    const serverName = `${this.name}-broker.${this.namespace}.svc.cluster.local`;
    return createBrokerClient({
      brokers: (await this.pods('broker')).map(({ ip }) => `${ip}:7799`),
      token: await this.readCredential('broker-token'),
      tls: ca === undefined ? {} : { ca, serverName },
    });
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

  /** Returns the pod with this name, or throws. */
  async pod(name: string): Promise<Pod> {
    const component = /-(broker|coordinator)-/.exec(name)?.[1] ?? 'storage';
    const found = (await this.pods(component)).find((pod) => pod.name === name);
    if (found === undefined) throw new Error(`there is no pod ${name}`);
    return found;
  }

  /** Waits until the pod has been recreated and is ready. */
  async untilReplaced({ name, uid }: Pod, timeoutMs: number): Promise<void> {
    const probe = async (): Promise<boolean> => {
      const pod = await this.pod(name);
      return pod.uid !== uid && pod.isReady;
    };
    await until(`${name} is recreated`, probe, { timeoutMs, intervalMs: POLL_MS });
  }

  /** Returns the IP addresses of the ready proxies, for clients that do their own DNS resolution. */
  async proxies(): Promise<readonly string[]> {
    const pods = await this.pods('storage');
    return pods.flatMap(({ ip, isReady }) =>
      ip !== null && isReady ? [`${ip}:${this.port}`] : [],
    );
  }

  /** Host name of the client service. */
  get host(): string {
    return `${this.name}.${this.namespace}.svc.cluster.local`;
  }

  /** Address of the client service. */
  get service(): string {
    return `${this.host}:${this.port}`;
  }

  /** Returns the DNS address of the proxy in a pod. */
  proxyIn(pod: string): string {
    return `${pod}.${this.name}-storage.${this.namespace}.svc.cluster.local:${this.port}`;
  }

  /** Counts the masters in a storage pod. */
  async mastersIn(pod: string): Promise<number> {
    await using client = await RawClient.connect(this.proxyIn(pod), QUERY_MS);
    await within('AUTH', client.command('AUTH', await this.readCredential('password')), QUERY_MS);
    const reply = await within('CLUSTER NODES', client.command('CLUSTER', 'NODES'), QUERY_MS);
    if (reply.type !== 'bulk') throw new Error(`${pod} did not reply to CLUSTER NODES`);
    const lines = reply.value.toString().split('\n');
    return lines.filter((line) => /myself,master .* connected \d/.test(line)).length;
  }

  /** Creates or updates a Secret in the cluster's namespace. */
  async applySecret(name: string, values: Readonly<Record<string, string>>): Promise<void> {
    const data = Object.fromEntries(
      Object.entries(values).map(([key, value]) => [key, btoa(value)]),
    );
    const secret = {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { name, namespace: this.namespace },
      data,
    };
    await this.#target.kubernetes.apply(KINDS.secret, secret, FIELDS);
  }

  /** Stores a certificate with the DNS names that the guide lists in a Secret. Returns its CA. */
  async issueCertificate(secretName: string): Promise<string> {
    const { name, namespace } = this;
    const services = [name, `*.${name}-storage`, `${name}-broker`, `*.${name}-broker`];
    const hosts = services.map((service) => `${service}.${namespace}.svc.cluster.local`);
    const authority = await createAuthority('undermoon local CA');
    const { cert, key } = await issueCertificate(authority, {
      commonName: name,
      hosts: [...hosts, PUBLIC_NAME],
    });
    await this.applySecret(secretName, {
      'tls.crt': cert,
      'tls.key': key,
      'ca.crt': authority.cert,
    });
    return authority.cert;
  }

  /** Returns a value of the generated Secret. */
  async readCredential(key: string): Promise<string> {
    const secret = await this.#target.kubernetes.get(
      KINDS.secret,
      `${this.name}-passwords`,
      this.namespace,
    );
    const { data } = z.object({ data: z.record(z.string(), z.string()) }).parse(secret);
    return Buffer.from(data[key] ?? '', 'base64').toString();
  }

  /** Returns the reply to `CLIENT LIST` of a Redis server in a storage pod with TLS. */
  async listRedisClients({ name, ip }: Pod, port: number, ca: string): Promise<string> {
    const servername = `${name}.${this.name}-storage.${this.namespace}.svc.cluster.local`;
    await using client = await RawClient.connectTls(`${ip}:${port}`, { ca, servername });
    await client.command('AUTH', await this.readCredential('redis-password'));
    const reply = await within('CLIENT LIST', client.command('CLIENT', 'LIST'), QUERY_MS);
    if (reply.type !== 'bulk') throw new Error(`${name} did not reply to CLIENT LIST`);
    return reply.value.toString();
  }

  /** Returns `INFO` of the first Redis server in a storage pod without TLS. */
  async readRedisInfo({ ip }: Pod): Promise<string> {
    await using client = await RawClient.connect(`${ip}:7001`, QUERY_MS);
    await client.command('AUTH', await this.readCredential('redis-password'));
    const reply = await within('INFO', client.command('INFO'), QUERY_MS);
    return reply.type === 'bulk' ? reply.value.toString() : '';
  }

  /** Shuts down a Redis server in a storage pod without notifying its proxy. */
  async killRedis(pod: string, port: number): Promise<void> {
    const password = await this.readCredential('redis-password');
    const { ip } = await this.pod(pod);
    await using client = await RawClient.connect(`${ip}:${port}`);
    await client.command('AUTH', password);
    // The server exits without replying.
    await client.command('SHUTDOWN', 'NOSAVE', 'NOW', 'FORCE').catch(() => undefined);
  }

  async remove(): Promise<void> {
    await this.#target.kubernetes.remove(UNDERMOON, this.name, this.namespace);
  }

  /** Waits until the resource is deleted. */
  async untilGone(timeoutMs: number): Promise<void> {
    const isGone = async (): Promise<boolean> => (await this.object()) === null;
    await until(`${this.name} is deleted`, isGone, { timeoutMs, intervalMs: POLL_MS });
  }
}
