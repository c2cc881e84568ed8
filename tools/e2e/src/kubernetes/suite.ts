import { findHelm } from '@undermoon/testkit';
import { getErrorMessage } from '@undermoon/runtime';
import { isInLab } from '../chaos/enter-lab.ts';
import { findPodsByName } from './pod-names.ts';
import { type Layout, type Need, type Scenario, Scene } from './scenario.ts';
import type { Target } from './target.ts';

/** Runs scenarios against one target and prints each result. Returns the number of failures. */
export async function runScenarios(
  target: Target,
  layout: Layout,
  scenarios: readonly Scenario[],
): Promise<number> {
  console.info(`Kubernetes: ${target.name}; layout: ${layout}`);
  // The lab has a name server.
  const forget = isInLab() ? null : findPodsByName(target.kubernetes);
  const scene = new Scene(target, layout);
  let failed = 0;
  try {
    await scene.open();
    for (const scenario of scenarios) {
      const missing = scenario.needs.find((need) => !has(scene, need));
      if (missing !== undefined) {
        console.info(`skipped: ${scenario.name}: requires ${missing}`);
      } else if (!(await passes(scenario, scene))) failed += 1;
    }
  } finally {
    await scene.close();
    forget?.();
  }
  return failed;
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
    case 'containers':
      return nodes.length > 0 && !isInLab();
    case 'simulated volumes':
      return isInLab();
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
    case 'helm':
      return kubeconfig !== null && findHelm() !== null;
  }
}
