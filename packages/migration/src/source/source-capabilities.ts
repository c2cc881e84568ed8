/** The features of a source server, derived from its product and version. */
export interface SourceCapabilities {
  /** Product and version for messages, such as `Redis 7.0`. */
  readonly release: string;
  /** True if the server has PEXPIRETIME (Redis 7). */
  readonly hasExpireTime: boolean;
  /** True if hash fields can expire and the server has HPEXPIRETIME (Redis 7.4, Valkey 9). */
  readonly hasFieldExpiry: boolean;
  /** The types, as TYPE names them, that may be copied in parts. All others need DUMP and RESTORE. */
  readonly divisibleTypes: ReadonlySet<string>;
}

type Version = readonly [major: number, minor: number];

interface Product {
  readonly name: string;
  /** Includes the release candidates, which have the preceding minor version. */
  readonly fieldExpirySince: Version;
  /**
   * A copy in parts rebuilds a value with ordinary commands, and so drops any state that it does not know about.
   * Before raising this, check the release's RDB format for new state in each of `COLLECTION_TYPES`.
   */
  readonly reviewedUpTo: Version;
}

const PRODUCTS: ReadonlyMap<string, Product> = new Map([
  ['redis', { name: 'Redis', fieldExpirySince: [7, 3], reviewedUpTo: [8, 8] }],
  ['valkey', { name: 'Valkey', fieldExpirySince: [9, 0], reviewedUpTo: [9, 1] }],
]);
const COLLECTION_TYPES = ['hash', 'list', 'set', 'stream', 'zset'];

/** Derives the capabilities of a server from its reply to `INFO server`. */
export function parseCapabilities(info: string): SourceCapabilities {
  // Other products report a redis_version for compatibility, and their own version next to it.
  const redis = /^(redis)_version:(\d+)\.(\d+)/m.exec(info);
  const own = /^(?!redis_|gcc_)(\w+)_version:\D*(\d+)\.(\d+)/m.exec(info) ?? redis;
  const [, name = 'unknown server', major = '0', minor = '0'] = own ?? [];
  const product = PRODUCTS.get(name);
  const compareTo = (other: Version): number =>
    Number(major) - other[0] || Number(minor) - other[1];
  const isReviewed = product !== undefined && compareTo(product.reviewedUpTo) <= 0;
  return {
    release: `${product?.name ?? name} ${major}.${minor}`,
    hasExpireTime: Number(redis?.[2]) >= 7,
    hasFieldExpiry: product !== undefined && compareTo(product.fieldExpirySince) >= 0,
    // Strings of any size are copied as bytes, so splitting one loses nothing.
    divisibleTypes: new Set(['string', ...(isReviewed ? COLLECTION_TYPES : [])]),
  };
}
