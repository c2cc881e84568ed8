const { createCluster, createSentinel } = require('redis');
const {
  cluster,
  db,
  hasTimeouts,
  logError,
  name,
  password,
  runLoad,
  sentinels,
  tls,
} = require('./load.cjs');

const options = {
  password,
  socket: {
    ...(tls && { tls: true, ...tls }),
    ...(hasTimeouts && { connectTimeout: 1000, socketTimeout: 3000 }),
  },
  ...(hasTimeouts && { pingInterval: 1000 }),
};
// By default, node-redis does not reconnect after a socket timeout.
if (cluster) options.socket.reconnectStrategy = 200;
const redis = cluster
  ? createCluster({ rootNodes: [{ url: cluster }], defaults: options })
  : createSentinel({
      name,
      sentinelRootNodes: sentinels,
      sentinelClientOptions: { ...options, password: process.env.SENTINEL_PASSWORD },
      nodeClientOptions: { ...options, database: db },
    });
redis.on('error', logError);
void redis.connect().then(() => runLoad('redis', (key, number) => redis.rPush(key, number)));
