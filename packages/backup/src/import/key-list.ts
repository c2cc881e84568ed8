import type { ClientKey } from '@undermoon/migration';
import { quoteKey } from '@undermoon/migration/internal';
import { groupBy } from '@undermoon/runtime';

const NAMED_MAX = 1000;

/** Counts keys, and keeps the names of the first. */
export class KeyList {
  count = 0;
  readonly #keys: ClientKey[] = [];

  add({ database, key }: ClientKey): void {
    if (++this.count <= NAMED_MAX) this.#keys.push({ database, key });
  }

  format(limit: number = NAMED_MAX): string {
    const lists = Array.from(
      groupBy(this.#keys.slice(0, limit), ({ database }) => database),
      ([database, keys]) =>
        `${keys.map(({ key }) => quoteKey(key)).join(', ')} in database ${database}`,
    );
    return lists.join('; ') + (this.count > limit ? `, and ${this.count - limit} more` : '');
  }
}
