/**
 * The proxy port under test. The cluster port is compared with Redis Cluster, and the standalone port with
 * standalone Redis.
 */
export type Port = 'cluster' | 'standalone';

/**
 * Commands excluded from transactions on the standalone port: it rejects them, runs them on only one server, or
 * their channel may be in another slot.
 */
export const NOT_IN_STANDALONE_TRANSACTION: RegExp =
  /^(?:spublish|sunsubscribe|(?:script|function)\|.*)$/;
