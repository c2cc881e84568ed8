import { Cluster } from 'ioredis';

/** The code under test: a session store. */
export function createSessionStore(seeds) {
  // By default, ioredis retries a command for about 1.6 s, which is shorter than a failover.
  const redis = new Cluster(seeds, { maxRedirections: 300 });
  redis.on('error', (error) => console.warn(error.message));
  return {
    save: (id, session) => redis.set(`session:${id}`, JSON.stringify(session)),
    load: async (id) => JSON.parse(await redis.get(`session:${id}`)),
    close: () => redis.disconnect(),
  };
}
