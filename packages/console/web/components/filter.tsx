import { useSignal } from '@preact/signals';

import { formatInteger } from '../lib/format.ts';
import { matchesSearch } from '../lib/text.ts';
import { Segmented } from './basics.tsx';
import { Search } from './shared.tsx';

/**
 * Returns the items that match a search and one of some named filters, and the controls for a page header.
 * @param items `undefined` while loading.
 */
export function useFilter<Item>(
  label: string,
  items: readonly Item[] | undefined,
  filters: Readonly<Record<string, (item: Item) => boolean>>,
  getFields: (item: Item) => readonly (string | null)[],
) {
  const search = useSignal('');
  const chosen = useSignal('All');
  const select = (name: string) => items?.filter((item) => filters[name]?.(item) ?? true);
  const options = ['All', ...Object.keys(filters)].map(
    (name) => [name, `${name} ${formatInteger(select(name)?.length)}`] as const,
  );
  const controls = (
    <>
      <span class="grow" />
      <Search label={label} value={search} />
      <Segmented
        label="Show"
        options={options}
        value={chosen.value}
        onChange={(name) => (chosen.value = name)}
      />
    </>
  );
  const selected = select(chosen.value) ?? [];
  const matching = selected.filter((item) => matchesSearch(search.value, getFields(item)));
  return { matching, controls };
}
