// Upgrades the charts of the previous release with its values, first with its image pinned, and then rolls back.
import assert from 'node:assert/strict';
import { buildPreviousRelease, readVersion } from '../../previous-release/checkout.ts';
import { TestedCluster } from '../cluster.ts';
import { Helm } from '../helm.ts';
import { underLoad } from '../load.ts';
import type { Scenario, Scene } from '../scenario.ts';

const STEP_MS = 420_000;

export const PREVIOUS_RELEASE: Scenario = {
  name: 'the previous release keeps serving under this operator, and upgrades and rolls back',
  needs: ['shards', 'the lab', 'three nodes', 'helm'],
  run: async (scene) => {
    const namespace = `${scene.namespace}-previous`;
    const helm = new Helm(scene.target, namespace);
    await scene.makeNamespace(namespace);
    try {
      return await upgrade(scene, namespace, helm);
    } catch (error) {
      console.error(await helm.kubectl('get undermoon,pods --output wide'));
      throw error;
    } finally {
      await scene.removeNamespace(namespace);
    }
  },
};

async function upgrade({ target }: Scene, namespace: string, helm: Helm): Promise<string> {
  const root = buildPreviousRelease();
  const previous = `localhost/undermoon:${readVersion(root)}`;
  const current = process.env['UNDERMOON_IMAGE'] ?? '';
  const cluster = new TestedCluster(target, namespace, 'demo', {});
  const expectImage = async (image: string): Promise<void> => {
    await cluster.untilReady(STEP_MS);
    const selector = '--selector app.kubernetes.io/instance=demo';
    const images = await helm.kubectl(
      `get pods ${selector} -o jsonpath={..spec.containers[0].image}`,
    );
    assert.deepEqual(new Set(images.split(' ')), new Set([image]));
    const restarts = await helm.kubectl(`get pods ${selector} -o jsonpath={..restartCount}`);
    assert.match(restarts, /^[0 ]+$/, 'a container has failed');
    console.info(`  every pod runs ${image}`);
  };
  await helm.install('operator', `watchNamespaces={${namespace}}`, root);
  await helm.install('demo', `cluster.shards=2,cluster.image=${previous}`, root);
  await expectImage(previous);

  const summary = await underLoad(cluster, 'no errors', async () => {
    await helm.install('operator', 'logLevel=info');
    await helm.kubectl(`rollout status deployment/operator-undermoon-operator --timeout=5m`);
    // Every pod of the previous image gets this release's template.
    await helm.install('demo', 'cluster.podAnnotations.template=new');
    await expectImage(previous);
    for (const image of [current, previous]) {
      await helm.install('demo', `cluster.image=${image}`);
      await expectImage(image);
    }
  });
  await helm.run('uninstall demo --wait');
  await helm.run('uninstall operator');
  return summary;
}
