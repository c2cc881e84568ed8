import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { KINDS, type KubernetesClient, type KubernetesObject } from '@undermoon/kubernetes-client';
import { z } from 'zod';
import { LAB_DIR } from '../../chaos/enter-lab.ts';
import { HostProcess } from '../../chaos/host-process.ts';
import type { Network } from '../../chaos/network.ts';

const POLL_MS = 300;

const strings = z.array(z.string()).default([]);
const portSchema = z.object({ port: z.number() }).optional();
const containerSchema = z.object({
  name: z.string(),
  image: z.string(),
  command: strings,
  args: strings,
  restartPolicy: z.string().optional(),
  env: z.array(z.object({ name: z.string(), value: z.string().optional() })).default([]),
  volumeMounts: z.array(z.object({ name: z.string(), mountPath: z.string() })).default([]),
  startupProbe: z.object({ tcpSocket: portSchema, httpGet: portSchema }).optional(),
  readinessProbe: z.object({ tcpSocket: portSchema, httpGet: portSchema }).optional(),
  lifecycle: z.object({ preStop: z.object({ exec: z.object({ command: strings }) }) }).optional(),
});
const secretSchema = z.object({
  name: z.string(),
  items: z.array(z.object({ key: z.string(), path: z.string() })),
});
const specSchema = z.object({
  restartPolicy: z.string(),
  initContainers: z.array(containerSchema).default([]),
  containers: z.array(containerSchema),
  volumes: z.array(
    z.object({
      name: z.string(),
      persistentVolumeClaim: z.object({ claimName: z.string() }).optional(),
      projected: z
        .object({ sources: z.array(z.object({ secret: secretSchema.optional() })) })
        .optional(),
    }),
  ),
});

type Container = z.infer<typeof containerSchema>;

/**
 * Does the kubelet's work for one pod. Its containers are processes on a lab host, with the programs of this machine
 * instead of images. Probes only check that the port is open, and Secrets are read once.
 */
export class ProcessPod {
  /** The latest version of the pod. */
  object: KubernetesObject;
  isReady = false;
  readonly ip: string;
  readonly #kubernetes: KubernetesClient;
  readonly #spec: z.infer<typeof specSchema>;
  readonly #enter: readonly string[];
  readonly #directories = new Map<string, string>();
  readonly #processes = new Map<Container, HostProcess>();
  readonly #exitCodes = new Map<Container, number>();
  readonly #started = new Set<Container>();
  #hook: HostProcess | null = null;
  #reported = '';
  #isKilled = false;

  constructor(kubernetes: KubernetesClient, network: Network, object: KubernetesObject) {
    const host = network.host(object.metadata.name);
    this.object = object;
    this.ip = host.ip;
    this.#enter = network.on(host);
    this.#kubernetes = kubernetes;
    this.#spec = specSchema.parse(object['spec']);
  }

  /** Runs the pod until it has been deleted or killed. */
  async run(): Promise<void> {
    const { name, namespace, uid } = this.object.metadata;
    let isMounted = false;
    while (!this.#isKilled && this.object.metadata.deletionTimestamp === undefined) {
      isMounted ||= await this.#mountVolumes();
      if (isMounted && !this.#isKilled) this.#startContainers();
      await this.#reportStatus();
      await wait(POLL_MS);
    }
    if (this.#isKilled) return;
    await Promise.race([this.#stopGracefully(), this.#untilGraceEnds()]);
    await this.kill();
    await this.#kubernetes.remove(KINDS.pod, name, namespace, { uid, graceSeconds: 0 });
  }

  async kill(): Promise<void> {
    this.#isKilled = true;
    this.isReady = false;
    await Promise.all([
      this.#hook?.kill(),
      ...[...this.#processes.values()].map((one) => one.kill()),
    ]);
  }

  /** Returns false while a Secret is missing. */
  async #mountVolumes(): Promise<boolean> {
    const { namespace, uid } = this.object.metadata;
    for (const { name, persistentVolumeClaim: claim, projected } of this.#spec.volumes) {
      const found =
        claim &&
        (await this.#kubernetes.get(KINDS.persistentVolumeClaim, claim.claimName, namespace));
      const directory = path.join(
        LAB_DIR,
        'volumes',
        found?.metadata.uid ?? `${uid?.slice(0, 8)}-${name}`,
      );
      mkdirSync(directory, { recursive: true });
      this.#directories.set(name, directory);
      for (const secret of projected?.sources.flatMap((source) => source.secret ?? []) ?? []) {
        const object = await this.#kubernetes.get(KINDS.secret, secret.name, namespace);
        if (object === null) return false;
        const data = z.record(z.string(), z.string()).parse(object['data']);
        for (const item of secret.items)
          writeFileSync(path.join(directory, item.path), data[item.key] ?? '', 'base64');
      }
    }
    return true;
  }

  #startContainers(): void {
    const { initContainers, containers, restartPolicy } = this.#spec;
    for (const container of [...initContainers, ...containers]) {
      if (isMissing(container)) return;
      const isInit = initContainers.includes(container) && container.restartPolicy === undefined;
      const isSupervised = !isInit && (container.restartPolicy ?? restartPolicy) === 'Always';
      const isRetried = restartPolicy === 'Always' && (this.#exitCodes.get(container) ?? 0) !== 0;
      if (!this.#processes.has(container) || isRetried) {
        const started = this.#spawn(
          container,
          [...container.command, ...container.args],
          isSupervised,
        );
        this.#processes.set(container, started);
        this.#exitCodes.delete(container);
        if (!isSupervised)
          void started.exited.then(({ code }) => this.#exitCodes.set(container, code ?? 1));
      }
      if (isInit && this.#exitCodes.get(container) !== 0) return;
    }
  }

  #spawn(container: Container, argv: readonly string[], isSupervised: boolean): HostProcess {
    const { name } = this.object.metadata;
    const mounts = new Map(
      container.volumeMounts.map((mount) => [mount.mountPath, this.#directories.get(mount.name)]),
    );
    const pattern = new RegExp(
      String.raw`(?<![\w/])(${[...mounts.keys()].join('|') || '\0'})\b`,
      'g',
    );
    const expand = (text: string): string =>
      text.replaceAll('$(POD_NAME)', name).replaceAll(pattern, (at) => mounts.get(at) ?? at);
    // The only variables without a value are references to the pod's name.
    const env = Object.fromEntries(
      container.env.map((one) => [one.name, expand(one.value ?? name)]),
    );
    const args = [...this.#enter, ...argv.map(expand)];
    const started = new HostProcess({ name: `${name}.${container.name}`, args, env, isSupervised });
    started.start();
    return started;
  }

  async #stopGracefully(): Promise<void> {
    await this.#reportStatus();
    for (const container of [...this.#spec.containers, ...this.#spec.initContainers]) {
      const hook = container.lifecycle?.preStop.exec.command;
      if (hook !== undefined && this.#processes.has(container) && !this.#isKilled) {
        this.#hook = this.#spawn(container, hook, false);
        await this.#hook.exited;
      }
      await this.#processes.get(container)?.kill('SIGTERM');
    }
  }

  /** A second deletion can shorten the grace period. */
  async #untilGraceEnds(): Promise<void> {
    const isOver = (): boolean =>
      this.#isKilled || Date.now() > Date.parse(this.object.metadata.deletionTimestamp ?? '');
    while (!isOver()) await wait(POLL_MS);
  }

  async #reportStatus(): Promise<void> {
    const { initContainers, containers, restartPolicy } = this.#spec;
    const describe = (all: readonly Container[]): Promise<ContainerStatus[]> =>
      Promise.all(all.map((container) => this.#describe(container)));
    const containerStatuses = await describe(containers);
    const [code] = restartPolicy === 'Never' ? this.#listExitCodes() : [];
    const isRunning = containers.every((container) => this.#processes.has(container));
    this.isReady = !this.#isKilled && containerStatuses.every(({ ready }) => ready);
    const status = {
      phase:
        code === undefined
          ? isRunning
            ? 'Running'
            : 'Pending'
          : code === 0
            ? 'Succeeded'
            : 'Failed',
      podIP: this.ip,
      conditions: [{ type: 'Ready', status: this.isReady ? 'True' : 'False' }],
      initContainerStatuses: await describe(initContainers),
      containerStatuses,
    };
    const text = JSON.stringify(status);
    if (text === this.#reported || this.#isKilled) return;
    const { apiVersion, kind, metadata } = this.object;
    const { name, namespace, uid } = metadata;
    const update = { apiVersion, kind, metadata: { name, namespace, uid }, status };
    await this.#kubernetes.apply(KINDS.pod, update, {
      fieldManager: 'kubelet',
      subresource: 'status',
    });
    this.#reported = text;
    if (code !== undefined) for (const one of this.#processes.values()) await one.kill();
  }

  /** Lists the exit codes that end a pod that is not restarted. */
  #listExitCodes(): number[] {
    return [...this.#exitCodes]
      .filter(([container, code]) => code !== 0 || this.#spec.containers.includes(container))
      .map(([, code]) => code);
  }

  async #describe(container: Container): Promise<ContainerStatus> {
    const { name, image, startupProbe, readinessProbe } = container;
    const running = this.#processes.get(container);
    const exitCode = this.#exitCodes.get(container);
    const isUp = running !== undefined && exitCode === undefined;
    if (isUp && !this.#started.has(container) && (await this.#probe(startupProbe)))
      this.#started.add(container);
    const started = isUp && this.#started.has(container);
    const ready = started && (await this.#probe(readinessProbe));
    const base = { name, image, imageID: '', restartCount: 0, started, ready };
    if (running === undefined) {
      return {
        ...base,
        state: { waiting: { reason: isMissing(container) ? 'ErrImagePull' : 'PodInitializing' } },
      };
    }
    if (exitCode === undefined) return { ...base, state: { running: {} } };
    const reason = exitCode === 0 ? 'Completed' : 'Error';
    return {
      ...base,
      state: { terminated: { exitCode, reason, message: running.log.slice(-2000) } },
    };
  }

  async #probe(probe: Container['readinessProbe']): Promise<boolean> {
    const port = (probe?.tcpSocket ?? probe?.httpGet)?.port;
    if (port === undefined) return true;
    const socket = connect(port, this.ip);
    return once(socket, 'connect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy());
  }
}

type ContainerStatus = Readonly<Record<string, unknown>> & { readonly ready: boolean };

const isMissing = ({ image }: Container): boolean => image.includes('.invalid/');
