// While a value loads, its key holds a lease. A DEL or SET removes the lease, so a stale value is never stored.
const LEASE = `if redis.call('EXISTS', KEYS[1]) == 1 then return end
  redis.call('SADD', KEYS[1], ARGV[1]) redis.call('EXPIRE', KEYS[1], 10)`;
const FILL = `if redis.pcall('SISMEMBER', KEYS[1], ARGV[1]) ~= 1 then return end
  if ARGV[3] then redis.call('SET', KEYS[1], ARGV[3], 'EX', ARGV[2]) else redis.call('DEL', KEYS[1]) end`;

/** Answers a GET for a missing key under `prefix` with `load(key, client)`, and caches the value in Redis. */
export const readThrough = ({ prefix, load, ttlSeconds = 60 }) => ({
  name: 'read-through',
  match: ['get'],
  async intercept({ keys: [key] }, next, { client, call }) {
    if (!String(key).startsWith(prefix)) return next();
    // WRONGTYPE means that another client holds the lease.
    const cached = await next().catch((error) =>
      error.message.startsWith('WRONGTYPE') ? null : Promise.reject(error),
    );
    if (cached !== null) return cached;
    const lease = crypto.randomUUID();
    // A user who may not write still gets the value.
    const run = (script, ...args) => call('EVAL', script, 1, key, lease, ...args).catch(() => {});
    await run(LEASE);
    let value = null;
    try {
      value = (await load(String(key), client)) ?? null;
    } finally {
      await (value === null ? run(FILL) : run(FILL, ttlSeconds, value));
    }
    return value;
  },
});
