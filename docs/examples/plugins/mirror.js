/** Repeats successful writes to database 0 on `target`, an ioredis client. Clients do not wait for it. */
export const mirror = (target, { inFlightMax = 10_000 } = {}) => {
  let inFlight = 0;
  return {
    name: 'mirror',
    match: ['@write'],
    onReply(reply, { name, args, keys, categories }, { database, keyPrefix }) {
      // A tenant's keys lack their prefix here, and a blocking command would stall the target's connection.
      if (database !== 0 || keyPrefix || categories.includes('@blocking')) return;
      if (reply instanceof Error || keys.length === 0 || inFlight >= inFlightMax) return;
      inFlight++;
      target
        .call(name.split('|')[0], ...args)
        .catch((error) => console.warn(`${name} was not mirrored: ${error.message}`))
        .finally(() => inFlight--);
    },
  };
};
