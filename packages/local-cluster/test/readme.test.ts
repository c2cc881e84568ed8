import { expect, it, vi } from 'vitest';

import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';
import { startCluster } from '../src/index.ts';

it('runs the README example', async () => {
  await expect(runReadmeExample(new URL('..', import.meta.url).href)).resolves.toBeUndefined();
});

// It needs a cluster, and @undermoon/admin cannot depend on this package.
it('runs the README example of @undermoon/admin', async () => {
  await using cluster = await startCluster({ spareProxies: 2 });
  vi.stubEnv('UNDERMOON_BROKER', cluster.brokerUrl);
  await runReadmeExample(new URL('../../admin', import.meta.url).href);
  expect(await cluster.brokerClient.clusterInfo(cluster.name)).toMatchObject({
    nodeNumberWithSlots: 8,
    isMigrating: false,
  });
});
