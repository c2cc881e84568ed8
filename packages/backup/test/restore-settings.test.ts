import { BrokerClientError, createBrokerClient } from '@undermoon/broker-api/client';
import { expect, it } from 'vitest';

import { restoreSettings } from '../src/restore/archived-config.ts';

it('reports a setting that the servers reject, and goes on with the others', async () => {
  await using client = createBrokerClient({ brokers: ['127.0.0.1:1'] });
  const changeClusterConfig = (_: string, changes: object): Promise<void> => {
    const [field = ''] = Object.keys(changes);
    const detail = { field, explanation: `rejects ${field}` };
    return Promise.reject(new BrokerClientError('INVALID_CONFIG', 'rejected', detail));
  };
  const target = { broker: { ...client, changeClusterConfig }, cluster: 'demo' };
  const changes = ['maxmemory', 'maxmemory-clients'].map((name) => ({ name, from: null, to: '1' }));
  const differences = await restoreSettings(target, changes);
  expect(differences).toEqual(['rejects redis.maxmemory', 'rejects redis.maxmemory-clients']);
});
