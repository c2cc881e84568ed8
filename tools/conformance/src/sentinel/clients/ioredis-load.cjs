const { setTimeout: sleep } = require('node:timers/promises');
const { Redis } = require('ioredis');
const { hasTimeouts, ioredisOptions, logError, runLoad } = require('./load.cjs');

const redis = new Redis(ioredisOptions).on('error', logError);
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
