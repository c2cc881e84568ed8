/** The durability modes that a comparison measures. */
export const COMPARED_DURABILITIES = ['replicated', 'async'] as const;
export type ComparedDurability = (typeof COMPARED_DURABILITIES)[number];

/** A system under test. Every proxy target has its own process, so that the JIT sees only that variant. */
export interface Target {
  /** The program in front of the Redis servers, if any. `base` is another build of undermoon. */
  readonly program?: 'undermoon' | 'base' | 'nutcracker' | 'stunnel';
  /** The servers form a Redis Cluster. */
  readonly isCluster?: boolean;
  /** The proxy is part of a real cluster with this durability, whose only shard has a replica. */
  readonly durability?: ComparedDurability;
  /** Clients connect with TLS. Proxies reach Redis in plaintext. */
  readonly isTls?: boolean;
  /** Number of event loops. Default: 1. */
  readonly threads?: number;
  /** Clients use the standalone port. */
  readonly isStandalone?: boolean;
  /** The proxy runs in upstream mode. */
  readonly isUpstream?: boolean;
  /** Clients log in as a user with these key patterns. */
  readonly keyPatterns?: readonly string[];
  /** The source of a plugin module to load. */
  readonly plugin?: string;
}

export type TargetName =
  | 'direct'
  | 'direct-tls'
  | 'redis-cluster'
  | 'nutcracker'
  | 'stunnel'
  | 'base'
  | 'base-standalone'
  | `${'base' | 'undermoon'}-${ComparedDurability}`
  | 'undermoon'
  | 'undermoon-2-threads'
  | 'undermoon-standalone'
  | 'undermoon-standalone-2-threads'
  | 'undermoon-tls'
  | 'undermoon-full-rights'
  | 'undermoon-100-patterns'
  | 'undermoon-upstream'
  | 'undermoon-upstream-cluster'
  | 'undermoon-unmatched-hook'
  | 'undermoon-command-hook'
  | 'undermoon-reply-hook';

/** The other patterns share their first bytes with the keys, and the matching one comes last. */
const PATTERNS = [...Array.from({ length: 99 }, (_, i) => `~v6${i}x:*`), '~v64:*'];

const withPlugin = (members: string): Target => ({
  program: 'undermoon',
  isUpstream: true,
  plugin: `export default { name: 'empty', ${members} };`,
});

export const TARGETS: Readonly<Record<TargetName, Target>> = {
  direct: {},
  'direct-tls': { isTls: true },
  'redis-cluster': { isCluster: true },
  nutcracker: { program: 'nutcracker' },
  stunnel: { program: 'stunnel', isTls: true },
  base: { program: 'base' },
  'base-standalone': { program: 'base', isStandalone: true },
  'base-replicated': { program: 'base', durability: 'replicated' },
  'base-async': { program: 'base', durability: 'async' },
  undermoon: { program: 'undermoon' },
  'undermoon-replicated': { program: 'undermoon', durability: 'replicated' },
  'undermoon-async': { program: 'undermoon', durability: 'async' },
  'undermoon-2-threads': { program: 'undermoon', threads: 2 },
  'undermoon-standalone': { program: 'undermoon', isStandalone: true },
  'undermoon-standalone-2-threads': { program: 'undermoon', isStandalone: true, threads: 2 },
  'undermoon-tls': { program: 'undermoon', isTls: true },
  'undermoon-full-rights': { program: 'undermoon', keyPatterns: ['~*'] },
  'undermoon-100-patterns': { program: 'undermoon', keyPatterns: PATTERNS },
  'undermoon-upstream': { program: 'undermoon', isUpstream: true },
  'undermoon-upstream-cluster': { program: 'undermoon', isUpstream: true, isCluster: true },
  'undermoon-unmatched-hook': withPlugin("match: ['del'], onCommand() {}"),
  'undermoon-command-hook': withPlugin('onCommand() {}'),
  'undermoon-reply-hook': withPlugin('onReply() {}'),
};
