import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useContext } from 'preact/hooks';

import { SessionContext } from '../api.ts';
import { formatInteger } from '../lib/format.ts';
import { Empty } from './basics.tsx';

export interface Column<Row> {
  readonly header: string;
  readonly render: (row: Row) => ComponentChildren;
  readonly isNumeric?: boolean;
  /** It holds buttons, and is left out if the token allows no actions. */
  readonly isAction?: boolean;
  /** Makes the column sortable, largest value first. */
  readonly sortBy?: (row: Row) => number | null;
}

/** A sortable column that shows one numeric field. */
export function createNumberColumn<Field extends string>(
  header: string,
  field: Field,
  format: (value: number | null) => string,
): Column<Readonly<Record<Field, number | null>>> {
  const read = (row: Readonly<Record<Field, number | null>>) => row[field];
  return { header, isNumeric: true, sortBy: read, render: (row) => format(read(row)) };
}

/** Returns the current page of a list, and the controls for paging if it has several. */
export function usePage<Item>(label: string, items: readonly Item[], pageSize: number) {
  const requested = useSignal(0);
  const lastPage = Math.max(0, Math.ceil(items.length / pageSize) - 1);
  const page = Math.min(requested.value, lastPage);
  const start = page * pageSize;
  const visible = items.slice(start, start + pageSize);
  // Unlike `disabled`, `aria-disabled` keeps the focus on a button that reaches the last page.
  const renderButton = (text: string, target: number) => (
    <button
      type="button"
      class="button small"
      aria-disabled={target === page}
      onClick={() => (requested.value = target)}
    >
      {text}
    </button>
  );
  const pager = lastPage > 0 && (
    <nav class="pager" aria-label={`Pages of ${label}`}>
      <span class="muted grow">
        {formatInteger(start + 1)}–{formatInteger(start + visible.length)} of{' '}
        {formatInteger(items.length)}
      </span>
      {renderButton('Previous', Math.max(page - 1, 0))}
      {renderButton('Next', Math.min(page + 1, lastPage))}
    </nav>
  );
  return { visible, pager };
}

/** A sortable table that renders one page at a time. */
export function Table<Row>(props: {
  label: string;
  columns: readonly Column<Row>[];
  rows: readonly Row[];
  /** Needed if rows hold buttons, so that the focus stays with its row. */
  getKey?: (row: Row) => string | number;
  /** Shown if there are no rows. */
  empty?: string;
  pageSize?: number;
}) {
  const { label, rows, getKey, pageSize = 10 } = props;
  const canAct = useContext(SessionContext)?.actions.length !== 0;
  const columns = props.columns.filter(({ isAction }) => canAct || !isAction);
  const sortedBy = useSignal<string | null>(null);
  const sortBy = columns.find(({ header }) => header === sortedBy.value)?.sortBy;
  const sorted = sortBy ? rows.toSorted((a, b) => (sortBy(b) ?? -1) - (sortBy(a) ?? -1)) : rows;
  const { visible, pager } = usePage(label, sorted, pageSize);
  if (rows.length === 0) return props.empty && <Empty icon="pulse" title={props.empty} />;
  const renderHeader = ({ header, isNumeric, isAction, sortBy: canSort }: Column<Row>) => {
    const isSorted = header === sortedBy.value;
    const toggle = () => (sortedBy.value = isSorted ? null : header);
    return (
      <th
        scope="col"
        class={isNumeric || isAction ? 'numeric' : ''}
        aria-sort={isSorted ? 'descending' : undefined}
      >
        {canSort ? (
          <button type="button" onClick={toggle}>
            {header}
          </button>
        ) : (
          header
        )}
      </th>
    );
  };
  return (
    <>
      <div class="table-scroll" role="group" aria-label={label} tabIndex={0}>
        <table aria-label={label}>
          <thead>
            <tr>{columns.map(renderHeader)}</tr>
          </thead>
          <tbody>
            {visible.map((row) => (
              <tr key={getKey?.(row)}>
                {columns.map(({ header, render, isNumeric, isAction }) => (
                  <td
                    class={isNumeric || isAction ? 'numeric' : ''}
                    data-label={isAction ? undefined : header}
                  >
                    {render(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {pager}
    </>
  );
}
