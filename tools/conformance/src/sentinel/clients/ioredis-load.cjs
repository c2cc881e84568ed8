const { setTimeout: sleep } = require('node:timers/promises');
const { Cluster, Redis } = require('ioredis');
const {
  cluster,
  hasTimeouts,
  ioredisOptions,
  logError,
  password,
  runLoad,
  tls,
} = require('./load.cjs');

const clusterOptions = {
  dnsLookup: (name, callback) => callback(null, name),
  redisOptions: { password, tls, connectTimeout: 3000, socketTimeout: 10_000 },
};
const redis = cluster ? new Cluster([cluster], clusterOptions) : new Redis(ioredisOptions);
redis.on('error', logError);
// ioredis follows no events about replicas, so only a timeout ends its connection to a frozen one.
const replicaOptions = {
  ...ioredisOptions,
  role: 'slave',
  ...(hasTimeouts && { socketTimeout: 3000 }),
};
const replica = process.env.READ_REPLICAS && new Redis(replicaOptions).on('error', logError);
void runLoad('ioredis', async (key, number) => {
  await redis.rpush(key, number);
  if (!replica) return;
  while ((await replica.lindex(key, -1)) !== number) await sleep(10);
});
