import { getEngineKind, type EngineKind } from './engine.ts';

type Rewrite = readonly [pattern: RegExp, replacement: string];

const COMMON: readonly Rewrite[] = [
  // The HELLO reply names the product, its version and its built-in module.
  [
    /\$\d\r\n(?:redis|valkey)(\r\n\$7\r\nversion\r\n)\$\d\r\n[89]\.\d+\.\d+/g,
    '$$5\r\nredis$1$$5\r\n7.2.0',
  ],
  [/(modules\r\n)\*1\r\n[^]*?\r\n(?:vectorset|lua)\r\n[^]*?args\r\n\*0/g, '$1*0'],
  [/(denied in Cluster mode) when keys formed by the pattern may be in different slots/g, '$1'],
  [/Print this help/g, 'Prints this help'],
  // Additional fields of CLUSTER INFO and INFO, and additional ACL rules.
  [/^cluster_(?:slot_migration_\w+|(?:voting_)?nodes_p?fail|stats_\w*bytes_\w+):\d+\r\n/gm, ''],
  [/(?<=avg_ttl=\d+),(?:subexpiry|keys_with_volatile_items)=0/g, ''],
  [/ (?:sanitize-payload|alldbs)(?= )/g, ''],
];

const REWRITES: Readonly<Record<EngineKind, readonly Rewrite[]>> = {
  redis7: [],
  redis8: [
    ...COMMON,
    [/(ERR unknown command '[^'\r]*')(?=\r\n|$)/g, '$1, with args beginning with: '],
  ],
  valkey: [
    ...COMMON,
    [/^server_mode:/gm, 'redis_mode:'],
    [/(?<=addr=)\[(\/\S+:0)\]:0/g, '$1'],
    [/BUSY Valkey/g, 'BUSY Redis'],
    [/NOSCRIPT No matching script\.(?! Please)/g, '$& Please use EVAL.'],
    [/ERR Command '[^']+' not allowed inside/g, 'ERR Command not allowed inside'],
  ],
};

/**
 * Rewrites replies that the server under test words differently from Redis 7, which the proxy imitates.
 * RESP length prefixes are not adjusted for removed text. Changes nothing when the tests run on Redis 7.
 * @param replies Raw RESP or the text of one reply.
 */
export function toRedis7Wording(replies: string): string {
  return REWRITES[getEngineKind()].reduce(
    (text, [pattern, replacement]) => text.replaceAll(pattern, replacement),
    replies,
  );
}
