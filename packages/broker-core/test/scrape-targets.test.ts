import { expect, test } from 'vitest';
import { startBroker } from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

test('lists the metrics ports of the proxies for Prometheus', async () => {
  const { ask, client } = await startBroker();
  const register = (n: number, fields: object = {}): Promise<unknown> =>
    ask('POST', '/api/v3/proxies/meta', {
      proxy_address: `10.0.0.${n}:6001`,
      nodes: [`10.0.0.${n}:7001`, `10.0.0.${n}:7002`],
      ...fields,
    });
  const discover = async (query = ''): Promise<unknown> =>
    (await ask('GET', `/api/v3/prometheus/targets${query}`)).json;
  await register(1, { metrics_address: '10.1.0.1:9299', host: 'h1', zone: 'a' });
  await register(2, { zone: 'b' });
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await register(3, { metrics_address: '10.0.0.3:9299' });

  const first = {
    targets: ['10.1.0.1:9299'],
    labels: {
      __meta_undermoon_proxy: '10.0.0.1:6001',
      __meta_undermoon_cluster: 'demo',
      __meta_undermoon_host: 'h1',
      __meta_undermoon_zone: 'a',
      __meta_undermoon_state: 'member',
    },
  };
  const spare = { labels: { __meta_undermoon_cluster: '', __meta_undermoon_state: 'spare' } };
  expect(await discover()).toMatchObject([first, spare]);
  expect(await discover('?port=9300')).toMatchObject([
    first,
    { targets: ['10.0.0.2:9300'] },
    spare,
  ]);
  expect(await discover('?port=0')).toMatchObject({ error: 'INVALID_QUERY' });

  // A coordinator registers a recovered proxy without knowing its metrics address.
  await register(1);
  await register(3, { metrics_address: null });
  expect(await discover()).toEqual([first]);
  const stored = [...(await client.topology()).proxies.values()];
  expect(stored.map(({ metricsAddress }) => metricsAddress)).toEqual([
    '10.1.0.1:9299',
    undefined,
    undefined,
  ]);
});
