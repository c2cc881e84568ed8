import type { Form, Part } from './grammar-parser.ts';

/**
 * The proxy port under test. The cluster port is compared with Redis Cluster, and the standalone port with
 * standalone Redis.
 */
export type Port = 'cluster' | 'standalone';

/** Commands that the standalone port splits across slots. */
export const SPLIT_COMMANDS: ReadonlySet<string> = new Set([
  'mget',
  'mset',
  'msetex',
  'del',
  'unlink',
  'exists',
  'touch',
]);

/**
 * Commands excluded from transactions on the standalone port: it rejects them, runs them on only one server, or
 * their channel may be in another slot.
 */
export const NOT_IN_STANDALONE_TRANSACTION: RegExp =
  /^(?:spublish|sunsubscribe|(?:script|function)\|.*)$/;

/** Grammar placeholders that generate keys. */
const KEYS: ReadonlySet<string> = new Set('s n l h t z x g p b k y vec single'.split(' '));

/** Returns `true` if a form can have several keys, which corruption could spread over different slots. */
export function hasSeveralKeys({ parts }: Form): boolean {
  return countKeys(parts) > 1;
}

function countKeys(parts: readonly Part[]): number {
  return parts.reduce((total, part) => total + countPartKeys(part), 0);
}

function countPartKeys(part: Part): number {
  switch (part.kind) {
    case 'literal':
      return 0;
    case 'word':
      return KEYS.has(part.name) ? 1 : 0;
    case 'optional':
      return countKeys(part.parts);
    case 'choice':
      return Math.max(...part.options.map(countKeys));
    case 'repeat':
      return 2 * countPartKeys(part.part);
  }
}
