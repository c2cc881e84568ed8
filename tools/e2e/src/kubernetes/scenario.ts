import { randomBytes } from 'node:crypto';
import { type Kind, KINDS, KubernetesError } from '@undermoon/kubernetes-client';
import { UNDERMOON, undermoonDefinition } from '@undermoon/operator-core';
import { until } from '@undermoon/testkit';
import { TestedCluster } from './cluster.ts';
import { TestedOperator } from './operators.ts';
import type { Target } from './target.ts';

/** What a scenario cannot do without. */
export type Need =
  | 'pods that run'
  | 'two nodes'
  | 'three nodes'
  | 'a switch for nodes'
  | 'another image'
  | 'helm'
  | 'a stub to make faults with';

/** One thing that may happen, and what must come of it. */
export interface Scenario {
  readonly name: string;
  readonly needs: readonly Need[];
  /** Returns what is worth to be told. */
  run(scene: Scene): Promise<string | void>;
}

const START_MS = 180_000;
const NAMESPACE: Kind = { apiVersion: 'v1', kind: 'Namespace', plural: 'namespaces' };

/** Where scenarios take place, one after the other: a namespace with an operator of its own. */
export class Scene {
  readonly target: Target;
  readonly namespace: string = `undermoon-test-${randomBytes(3).toString('hex')}`;
  readonly operator: TestedOperator;
  #shared: TestedCluster | null = null;

  constructor(target: Target) {
    this.target = target;
    this.operator = new TestedOperator(target, this.namespace);
  }

  async open(): Promise<void> {
    await this.makeNamespace(this.namespace);
    await this.operator.start();
    // The operator makes the definition of its resource.
    const { name } = undermoonDefinition('0.1').metadata;
    const isDefined = async (): Promise<boolean> =>
      (await this.target.kubernetes.get(KINDS.customResourceDefinition, name)) !== null &&
      (await this.target.kubernetes.list(UNDERMOON)).items.length >= 0;
    await until('resources of the kind are known', isDefined, { timeoutMs: START_MS });
  }

  async makeNamespace(name: string): Promise<void> {
    const { apiVersion, kind } = NAMESPACE;
    await this.target.kubernetes.create(NAMESPACE, { apiVersion, kind, metadata: { name } });
  }

  async removeNamespace(name: string): Promise<void> {
    await this.target.kubernetes.remove(NAMESPACE, name);
  }

  /** A resource that is not there yet. */
  cluster(name: string, spec: Readonly<Record<string, unknown>> = {}): TestedCluster {
    return new TestedCluster(this.target, this.namespace, name, { maxMemory: 64, ...spec });
  }

  /** A cluster of one chunk that is well, whatever earlier scenarios did to it. */
  async shared(): Promise<TestedCluster> {
    this.#shared ??= this.cluster('shared');
    await this.#shared.apply({ chunkNumber: 1 });
    await this.#shared.untilReady(START_MS);
    return this.#shared;
  }

  async close(): Promise<void> {
    const cluster = this.#shared;
    try {
      await cluster?.apply({ deletionPolicy: 'Delete' });
      await cluster?.remove();
      await cluster?.untilGone(START_MS);
    } catch (error) {
      if (!(error instanceof KubernetesError)) console.error(error);
    }
    await this.operator.stop();
    await this.removeNamespace(this.namespace);
  }
}
