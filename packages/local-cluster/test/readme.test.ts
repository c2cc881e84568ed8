import { expect, it, vi } from 'vitest';

import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';
import { startCluster } from '../src/index.ts';

// packed-libraries.test.ts in tools/e2e runs the examples in the README of this package.

// It needs a cluster, and @undermoon/admin cannot depend on this package.
it('runs the README example of @undermoon/admin', async () => {
  await using cluster = await startCluster({ spareProxies: 2 });
  vi.stubEnv('UNDERMOON_BROKER', cluster.brokerUrl);
  await runReadmeExample(new URL('../../admin', import.meta.url).href);
  expect(await cluster.brokerClient.clusterInfo(cluster.name)).toMatchObject({
    shape: { shards: 4, phase: 'complete' },
    isMigrating: false,
  });
});
