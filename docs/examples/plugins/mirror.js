import { setTimeout } from 'node:timers/promises';
import { Redis } from 'ioredis';

/** Repeats successful writes on the server at `url`, without making clients wait for it. */
export function mirror(url, log = console.error) {
  // The error objects of ioredis contain the arguments, including the password of AUTH.
  const onError = (error) => log(`mirror: ${error.message}`);
  const waitBriefly = (promise) => Promise.race([promise.catch(onError), setTimeout(1000)]);
  const options = { lazyConnect: true, autoResendUnfulfilledCommands: false };
  const target = new Redis(url, options).on('error', onError);
  return {
    name: 'mirror',
    match: ['@write'],
    setup: () => waitBriefly(target.connect()),
    async intercept({ name, args, keys, categories }, next, { client }) {
      const reply = await next();
      // These would block the connection, or reach the keys of other tenants.
      if (keys.length === 0 || /@blocking|@dangerous/.test(categories.join())) return reply;
      if (target.status !== 'ready' || target.commandQueue.length > 10_000) return reply;
      const prefix = Buffer.from(client.keyPrefix ?? '');
      const offsets = new Set(keys.map((key) => key.byteOffset));
      const addPrefix = (arg) => (offsets.has(arg.byteOffset) ? Buffer.concat([prefix, arg]) : arg);
      target.select(client.database).catch(onError);
      target.call(name.split('|')[0], args.map(addPrefix)).catch(onError);
      return reply;
    },
    close: () => waitBriefly(target.quit()).then(() => target.disconnect()),
  };
}
