import { formatBytes } from '@undermoon/runtime';
import type { MigrationSummary, MigrationView, Operation } from '../../src/api-types.ts';
import { ActionButton, describeAction } from '../actions/action-button.tsx';
import { OperationBadge } from '../actions/operations.tsx';
import { usePoll } from '../api.ts';
import { Badge, Card, Empty } from '../components/basics.tsx';
import { Loaded, Message, Progress, TimeLeft } from '../components/shared.tsx';
import { type Column, Table } from '../components/table.tsx';
import { capitalize, formatCount, formatTimeOfDay, pluralize } from '../lib/format.ts';
import type { ClusterProps } from './cluster-page.tsx';

const MIGRATION_COLUMNS: Column<MigrationView>[] = [
  { header: 'Slots', render: ({ slots }) => <span class="name">{slots}</span> },
  {
    header: 'Progress',
    render: ({ slots, done }) => <Progress label={`Slots ${slots}`} done={done} />,
  },
  { header: 'From', render: ({ from }) => <span class="address">{from}</span> },
  { header: 'To', render: ({ to }) => <span class="address">{to}</span> },
  {
    header: 'State',
    render: ({ state, problem }) => (
      <>
        <Badge tone={problem === null ? (state === 'pending' ? 'neutral' : 'info') : 'warning'}>
          {capitalize(state.toLowerCase().replaceAll('_', ' '))}
        </Badge>
        {problem !== null && <p class="prose muted">{capitalize(problem)}</p>}
      </>
    ),
  },
  { header: 'Keys', isNumeric: true, render: ({ keys }) => formatCount(keys) },
  { header: 'Data', isNumeric: true, render: ({ bytes }) => formatBytes(bytes) },
];

const OPERATION_COLUMNS: Column<Operation>[] = [
  { header: 'Started', render: ({ startedAt }) => formatTimeOfDay(startedAt) },
  { header: 'Action', render: ({ action }) => describeAction(action) },
  { header: 'By', render: ({ actor }) => actor },
  { header: 'State', render: (operation) => <OperationBadge operation={operation} /> },
  {
    header: 'Details',
    render: ({ message }) => (
      <p class="prose muted">
        <Message text={message} />
      </p>
    ),
  },
];

export function MigrationsView({ cluster: { name }, overview }: ClusterProps) {
  const details = usePoll('GET api/clusters/:name', { name });
  const operations = overview.operations.filter(({ cluster }) => cluster === name);
  const state = details.data?.summary.migration?.state;
  const controls = state && (
    <span class="actions">
      <ActionButton
        look="small"
        action={{ kind: state === 'paused' ? 'resume' : 'pause', cluster: name }}
      />
      <ActionButton look="small" action={{ kind: 'cancel', cluster: name }} />
    </span>
  );
  return (
    <>
      <Card title="Slot migrations" aside={controls}>
        <Loaded from={details}>
          {({ summary: { migration }, migrations }) =>
            migration === null ? (
              <Empty icon="arrow" title="No slots are migrating">
                Slots migrate when a cluster is scaled or rebalanced.
              </Empty>
            ) : (
              <>
                <Total migration={migration} />
                <Table label="Slot migrations" columns={MIGRATION_COLUMNS} rows={migrations} />
              </>
            )
          }
        </Loaded>
      </Card>
      {operations.length > 0 && (
        <Card title="Recent operations" hint="Started in this console">
          <Table label="Recent operations" columns={OPERATION_COLUMNS} rows={operations} />
        </Card>
      )}
    </>
  );
}

function Total({ migration }: { migration: MigrationSummary }) {
  return (
    <div class="migration-total">
      <p class="row">
        <span class="stat-value">
          <TimeLeft migration={migration} />
        </span>
        <span class="muted">{pluralize(migration.slotsLeft, 'slot')} to hand over</span>
      </p>
      <Progress label="All migrations" done={migration.done} />
    </div>
  );
}
