import { randomBytes } from 'node:crypto';
import { type Kind, KINDS, KubernetesError } from '@undermoon/kubernetes-client';
import { UNDERMOON, buildCrd } from '@undermoon/operator-core';
import { until } from '@undermoon/testkit';
import { TestedCluster } from './cluster.ts';
import { TestedOperator } from './operators.ts';
import type { Target } from './target.ts';

/** Every scenario runs once for each of these, unless it needs shards. */
export const LAYOUTS = ['shards', 'chunks'] as const;

export type Layout = (typeof LAYOUTS)[number];

/** A requirement of a scenario. The scenario is skipped if the target does not meet it. */
export type Need =
  | 'shards'
  | 'running pods'
  | 'two nodes'
  | 'three nodes'
  | 'node power control'
  | 'another image'
  | 'the lab'
  | 'helm'
  | 'the Kubernetes stub';

export interface Scenario {
  readonly name: string;
  readonly needs: readonly Need[];
  /** Throws on failure. May return a summary for the report. */
  run(scene: Scene): Promise<string | void>;
}

const START_MS = 180_000;
const NAMESPACE: Kind = { apiVersion: 'v1', kind: 'Namespace', plural: 'namespaces' };

/** The environment that scenarios share: a namespace with its own operator. */
export class Scene {
  readonly target: Target;
  readonly layout: Layout;
  /** The field of the spec that has the size. In both layouts, each unit is two pods by default. */
  readonly sizeField: string;
  readonly namespace: string = `undermoon-test-${randomBytes(3).toString('hex')}`;
  readonly operator: TestedOperator;
  #shared: TestedCluster | null = null;

  constructor(target: Target, layout: Layout) {
    this.layout = layout;
    this.sizeField = layout === 'chunks' ? 'chunkNumber' : 'shards';
    this.target = target;
    this.operator = new TestedOperator(target, this.namespace);
  }

  async open(): Promise<void> {
    await this.makeNamespace(this.namespace);
    await this.operator.start();
    // The operator installs its CustomResourceDefinition.
    const { name } = buildCrd().metadata;
    const isDefined = async (): Promise<boolean> =>
      (await this.target.kubernetes.get(KINDS.customResourceDefinition, name)) !== null &&
      (await this.target.kubernetes.list(UNDERMOON)).items.length >= 0;
    await until('the CustomResourceDefinition is established', isDefined, { timeoutMs: START_MS });
  }

  async makeNamespace(name: string): Promise<void> {
    const { apiVersion, kind } = NAMESPACE;
    await this.target.kubernetes.create(NAMESPACE, { apiVersion, kind, metadata: { name } });
  }

  async removeNamespace(name: string): Promise<void> {
    await this.target.kubernetes.remove(NAMESPACE, name);
  }

  /** Describes a cluster without creating it. */
  cluster(name: string, spec: Readonly<Record<string, unknown>> = {}): TestedCluster {
    return new TestedCluster(this.target, this.namespace, name, {
      maxMemory: 64,
      [this.sizeField]: 1,
      ...spec,
    });
  }

  /** Returns the shared cluster, ready and reset to one shard or chunk unless `shape` differs. */
  async shared(shape: Readonly<Record<string, number>> = {}): Promise<TestedCluster> {
    this.#shared ??= this.cluster('shared');
    await this.#shared.apply({ [this.sizeField]: 1, replicasPerShard: undefined, ...shape });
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
