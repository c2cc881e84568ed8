import type { SeededRandom } from '@undermoon/testkit';
import { type Contents, type KeyState, withClient } from '../chaos/contents.ts';

const DATABASES = [0, 3];
const PREFIXES = ['', 'acme:', 'other:'];
const NAMES_PER_PREFIX = 20;
const WRITES_PER_DATABASE = 80;
const DISTANT_TIME = Date.UTC(2100, 0);

/** Selects keys by their database and name. */
export type KeyPredicate = (database: number, key: string) => boolean;

/** Writes to two databases and two tenants, and knows from the acknowledged commands alone what the cluster must have. */
export class Ledger {
  /** The current contents. Each change replaces the map, so an earlier one stays as it was. */
  contents: Contents = new Map();
  readonly #url: string;
  readonly #random: SeededRandom;
  #count = 0;

  constructor(url: string, random: SeededRandom) {
    this.#url = url;
    this.#random = random;
  }

  /** Creates, overwrites and deletes random keys. No value is written twice. */
  async write(isWritable: KeyPredicate = () => true): Promise<void> {
    const contents = new Map(this.contents);
    await withClient(this.#url, async (client) => {
      const replies: Promise<unknown>[] = [];
      for (const database of DATABASES) {
        replies.push(client.select(database));
        for (let step = 0; step < WRITES_PER_DATABASE; step++) {
          const key = `${this.#random.pick(PREFIXES)}k${this.#random.int(NAMES_PER_PREFIX)}`;
          if (!isWritable(database, key)) continue;
          const [id, value] = [`${database}/${key}`, `${++this.#count}`];
          const kind = this.#random.pick(['delete', 'expiring', 'lasting', 'lasting']);
          if (kind === 'delete') {
            replies.push(client.del(key));
            contents.delete(id);
            continue;
          }
          const expiresAt = kind === 'expiring' ? DISTANT_TIME + this.#count : -1;
          replies.push(
            client.call('SET', key, value, ...(expiresAt < 0 ? [] : ['PXAT', expiresAt])),
          );
          contents.set(id, { ...createState(value), expiresAt });
        }
      }
      await Promise.all(replies);
    });
    this.contents = contents;
  }

  /** Records that these keys were deleted by other means, and returns them. */
  remove(isRemoved: KeyPredicate): Contents {
    const removed = selectKeys(this.contents, isRemoved);
    this.contents = new Map([...this.contents].filter(([id]) => !removed.has(id)));
    return removed;
  }

  /** Records keys that were written by other means. */
  add(added: Contents): void {
    this.contents = new Map([...this.contents, ...added]);
  }
}

/** Returns the state of a string or a list without a TTL. */
export function createState(value: string | readonly string[]): KeyState {
  const type = typeof value === 'string' ? 'string' : 'list';
  return { value: `${type} ${JSON.stringify(value)}`, expiresAt: -1 };
}

export function selectKeys(contents: Contents, isSelected: KeyPredicate): Contents {
  return new Map(
    [...contents].filter(([id]) => isSelected(Number.parseInt(id), id.slice(id.indexOf('/') + 1))),
  );
}

/** Returns the number of keys by database. */
export function countKeys(contents: Contents): Record<number, number> {
  const counts: Record<number, number> = {};
  for (const id of contents.keys())
    counts[Number.parseInt(id)] = (counts[Number.parseInt(id)] ?? 0) + 1;
  return counts;
}
