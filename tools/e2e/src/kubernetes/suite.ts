import { findHelm } from '@undermoon/testkit';
import { getErrorMessage } from '@undermoon/runtime';
import { LAB_DIRECTORY } from '../containers/lab.ts';
import { findPodsByName } from './pod-names.ts';
import { type Layout, type Need, type Scenario, Scene } from './scenario.ts';
import type { Target } from './target.ts';

export type Outcome = 'passed' | 'failed' | 'skipped';

/** Runs the scenarios that are meant for this kind of target and this layout, and prints each result. */
export async function runScenarios(
  target: Target,
  layout: Layout,
  scenarios: readonly Scenario[],
): Promise<Outcome[]> {
  console.info(`Kubernetes: ${target.name}; layout: ${layout}`);
  const forget = findPodsByName(target.kubernetes);
  const scene = new Scene(target, layout);
  const outcomes: Outcome[] = [];
  try {
    await scene.open();
    for (const scenario of scenarios.filter((each) => isMeantFor(scene, each))) {
      const missing = scenario.needs.find((need) => !has(scene, need));
      if (missing !== undefined) {
        console.info(`skipped: ${scenario.name}: requires ${missing}`);
        outcomes.push('skipped');
      } else outcomes.push((await passes(scenario, scene)) ? 'passed' : 'failed');
    }
  } finally {
    await scene.close();
    forget();
  }
  return outcomes;
}

function isMeantFor(scene: Scene, { needs }: Scenario): boolean {
  const isChoice = (need: Need): boolean =>
    scene.target.stub !== null || need === 'shards' || need === 'the Kubernetes stub';
  return needs.every((need) => !isChoice(need) || has(scene, need));
}

async function passes(scenario: Scenario, scene: Scene): Promise<boolean> {
  const startedAt = performance.now();
  scene.operator.forgetTail();
  const seconds = (): string => ((performance.now() - startedAt) / 1000).toFixed(1);
  try {
    const summary = (await scenario.run(scene)) ?? '';
    console.info(
      `passed: ${scenario.name} (${seconds()} s)${summary === '' ? '' : `: ${summary}`}`,
    );
    return true;
  } catch (error) {
    const reason = getErrorMessage(error);
    console.info(`failed: ${scenario.name} (${seconds()} s): ${reason}`);
    console.error(scene.operator.tail);
    return false;
  }
}

function has({ target, layout }: Scene, need: Need): boolean {
  const { nodes, nodeSwitch, otherImage, kubeconfig, stub } = target;
  switch (need) {
    case 'shards':
      return layout === 'shards';
    case 'running pods':
      return nodes.length > 0;
    case 'the Kubernetes stub':
      return stub !== null;
    case 'two nodes':
      return nodes.length >= 2;
    case 'three nodes':
      return nodes.length >= 3;
    case 'node power control':
      return nodeSwitch !== null;
    case 'another image':
      return otherImage !== null;
    case 'the lab':
      return LAB_DIRECTORY !== undefined;
    case 'helm':
      return kubeconfig !== null && findHelm() !== null;
  }
}
