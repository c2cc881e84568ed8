import assert from 'node:assert/strict';
import type { ClusterView, Preview } from '@undermoon/console/api-types';
import { ConsoleClient } from '../../console/console-client.ts';
import { underLoad } from '../load.ts';
import type { Scenario } from '../scenario.ts';

const STEP_MS = 300_000;

export const CONSOLE: Scenario = {
  name: 'the console of every broker shows the cluster, names the operator, and runs an action',
  needs: ['shards', 'running pods', 'two nodes'],
  run: async (scene) => {
    const cluster = await scene.shared();
    const token = await cluster.readCredential('broker-token');
    const urls = (await cluster.pods('broker')).map(({ ip }) => `http://${ip}:7799`);
    const consoles = urls.map((url) => new ConsoleClient(url, token));
    const [url, api] = [urls[0], consoles[0]];
    assert.ok(url !== undefined && api !== undefined, 'there is no broker');
    assert.match(await (await fetch(url)).text(), /<script/, 'the image lacks the page');
    await assert.rejects(new ConsoleClient(url).call('overview'), /401/);
    const path = `clusters/${cluster.name}`;
    const scale = { kind: 'scale', cluster: cluster.name, shards: 1, replicas: 0 };
    return underLoad(cluster, 'no errors', async () => {
      // These figures come from the proxies, so the brokers can reach them and log in.
      const isLive = ({ summary }: ClusterView): boolean =>
        summary.health === 'ok' && (summary.keys ?? 0) > 0 && (summary.opsPerSecond ?? 0) > 0;
      await Promise.all(consoles.map((each) => each.waitFor(path, isLive)));
      const { warnings } = await api.call<Preview>('previews', scale);
      assert.match(warnings.join(), /Change the Undermoon resource instead/);

      const getMaster = ({ shards }: ClusterView): string => shards[0]?.masterProxy ?? '';
      const proxy = getMaster(await api.call<ClusterView>(path));
      await api.run({ kind: 'drain', proxy });
      const hasMoved = (view: ClusterView): boolean => getMaster(view) !== proxy;
      await Promise.all(consoles.map((each) => each.waitFor(path, hasMoved)));
      await api.run({ kind: 'undrain', proxy });
      await cluster.untilReady(STEP_MS);
    });
  },
};
