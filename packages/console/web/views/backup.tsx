import type { Backup } from '../../src/api-types.ts';
import { usePoll } from '../api.ts';
import { Badge, Card, Command, Empty, Notice } from '../components/basics.tsx';
import { Loaded, Message } from '../components/shared.tsx';
import { type Column, Table } from '../components/table.tsx';
import { formatAge, formatWholeSeconds } from '../lib/format.ts';
import type { ClusterProps } from './cluster-page.tsx';

type Span = Backup['periods'][number] & { readonly isGap: boolean };

// The times are exact, so that they can be passed to `--at`.
const COLUMNS: Column<Span>[] = [
  {
    header: 'State',
    render: ({ isGap }) => (
      <Badge tone={isGap ? 'neutral' : 'ok'}>{isGap ? 'Gap' : 'Restorable'}</Badge>
    ),
  },
  { header: 'From (UTC)', render: ({ from }) => <code>{new Date(from).toISOString()}</code> },
  { header: 'To (UTC)', render: ({ to }) => <code>{new Date(to).toISOString()}</code> },
  { header: 'Length', isNumeric: true, render: ({ from, to }) => formatWholeSeconds(to - from) },
];

export function BackupView({ cluster: { name } }: ClusterProps) {
  const details = usePoll('GET api/clusters/:name', { name });
  const backup = details.data?.backup;
  const problems = details.data?.problems.filter(({ code }) => code.startsWith('BACKUP_'));
  return (
    <>
      {problems?.map(({ code, message, fix }) => (
        <Notice key={code} tone="warning">
          <Message text={message} />. <Message text={fix} isFix />
        </Notice>
      ))}
      <Card title="Restorable periods" hint={backup?.location ?? ''}>
        <Loaded from={details}>
          {() =>
            backup ? (
              <Periods backup={backup} />
            ) : (
              <Empty icon="copy" title="This cluster has no backup">
                Replicas do not protect against deleted keys or the loss of all hosts.
                <Command text={`undermoon backup init ${name} <location> --key-file <file>`} />
              </Empty>
            )
          }
        </Loaded>
      </Card>
    </>
  );
}

function Verification({ backup }: { backup: Backup }) {
  const { isDamaged, sampleAgeMs, verificationAgeMs } = backup;
  const format = (ageMs: number | null) => (ageMs === null ? 'never' : formatAge(ageMs));
  return (
    <p>
      {(sampleAgeMs ?? verificationAgeMs) !== null && (
        <Badge tone={isDamaged ? 'warning' : 'ok'}>
          {isDamaged ? 'Damaged' : 'No damage found'}
        </Badge>
      )}{' '}
      Last sample: {format(sampleAgeMs)}. Last full verification: {format(verificationAgeMs)}.
    </p>
  );
}

function Periods({ backup }: { backup: Backup }) {
  const { ageMs, periods } = backup;
  if (ageMs === null) {
    return (
      <Empty icon="copy" title="Nothing is restorable yet">
        The first period appears once a snapshot of every shard is stored.
      </Empty>
    );
  }
  const spans = periods.flatMap((period, index): Span[] => {
    const next = periods[index + 1];
    const gaps = next ? [{ from: period.to, to: next.from, isGap: true }] : [];
    return [{ ...period, isGap: false }, ...gaps];
  });
  return (
    <>
      <div class="backup-summary">
        <p class="stat-value">Newest point: {formatAge(ageMs)}</p>
        <Verification backup={backup} />
        <div class="backup-periods" aria-hidden="true">
          {spans.map(({ from, to, isGap }, index) => (
            <span key={index} class={isGap ? 'gap' : ''} style={{ flexGrow: to - from }} />
          ))}
        </div>
      </div>
      <Table label="Periods and gaps" columns={COLUMNS} rows={spans.toReversed()} />
    </>
  );
}
