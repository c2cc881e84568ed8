import { createBroker } from '@undermoon/broker-core';
import { createCoordinator } from '@undermoon/failover';
import { createProxyServer } from '@undermoon/proxy-core';
import { getReplyText } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { hasSlot, keySlot } from '@undermoon/slots';
import { startRedis } from './start-redis.js';

const address = '127.0.0.1:0';
const broker = await createBroker({ address, replacementDelayMs: 0 }).listen();
const coordinator = await createCoordinator({ broker: broker.client }).listen();
const hosts = [];
for (const host of ['a', 'b', 'c']) {
  const redis = await startRedis();
  const proxy = await createProxyServer({ address }).listen();
  await broker.client.addProxy({ host, proxyAddress: proxy.address, nodes: [redis.address] });
  hosts.push({ redis, proxy, client: new RedisControlClient({ address: proxy.address }) });
}
await broker.client.createCluster('demo', { shards: 1, replicas: 1 });
await broker.waitUntilReady('demo');

function findHost(key) {
  const { shards } = broker.state().clusters.get('demo');
  const { master } = shards.find(({ slots }) => hasSlot(slots, keySlot(key)));
  return hosts.find(({ redis }) => redis.address === master);
}
const print = (label, reply) =>
  console.log(label, reply.ok ? getReplyText(reply.value) : reply.message);

const first = findHost('greeting');
print('SET:', await first.client.call(['SET', 'greeting', 'hello']));
first.proxy.destroy();
first.redis.kill();
await broker.waitUntilReady('demo');
print('GET after the failover:', await findHost('greeting').client.call(['GET', 'greeting']));

for (const part of [coordinator, broker, ...hosts.map(({ proxy }) => proxy)]) await part.close();
