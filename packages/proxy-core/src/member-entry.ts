// What only a node of an undermoon cluster needs: leases, replication and slot migration. `listen` loads it.
export { createProxyControl } from './member/proxy-control.ts';
/**
 * Bundlers group modules by the entry points that reach them. Reaching the whole data path from here keeps it in one
 * chunk, where V8 optimizes it best.
 * @public
 */
export { serveInThread } from './threads/serve-in-thread.ts';
