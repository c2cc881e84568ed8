import { useComputed, useSignal } from '@preact/signals';
import { formatTime, parseTime, quoteForShell } from '@undermoon/runtime';

import type { Backup } from '../../src/api-types.ts';
import { usePoll } from '../api.ts';
import { Badge, Card, Command, Empty, Notice, Segmented } from '../components/basics.tsx';
import { Loaded, Message } from '../components/shared.tsx';
import { type Column, Table } from '../components/table.tsx';
import { formatAge, formatInteger, formatWholeSeconds } from '../lib/format.ts';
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

const CONFLICT_OPTIONS = [
  ['skip', 'Keep'],
  ['replace', 'Replace'],
] as const;

export function BackupView({ cluster: { name } }: ClusterProps) {
  const details = usePoll('GET api/clusters/:name', { name });
  const backup = details.data?.backup;
  const problems = details.data?.problems.filter(({ code }) =>
    /BACKUP_|STANDBY|DEMOTED/.test(code),
  );
  const isStandby = problems?.some(({ code }) => code.includes('STANDBY')) === true;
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
            ) : isStandby ? (
              <Empty icon="copy" title="A standby has no backup of its own">
                Start one after its promotion.
              </Empty>
            ) : (
              <Empty icon="copy" title="This cluster has no backup">
                Replicas do not protect against deleted keys or the loss of all hosts.
                <Command text={`undermoon backup init ${name} <location> --key-file <file>`} />
              </Empty>
            )
          }
        </Loaded>
      </Card>
      {backup && backup.ageMs !== null && <Restore cluster={name} backup={backup} />}
    </>
  );
}

function Restore({ cluster, backup }: { cluster: string; backup: Backup }) {
  const typed = useSignal('');
  const policy = useSignal<'skip' | 'replace'>('skip');
  const location = backup.location === null ? '<location>' : quoteForShell(backup.location);
  const key = `--key-file ${backup.keyFile === null ? '<file>' : quoteForShell(backup.keyFile)}`;
  // A duration counts back from when it was typed.
  const time = useComputed(() => parseTime(typed.value, { now: Date.now(), zone: 'utc' })).value;
  const isListed =
    time === null
      ? typed.value.trim() === ''
      : backup.periods.some(({ from, to }) => from <= time && time <= to);
  const flags = `${time === null ? '' : ` --at ${formatTime(time)}`} --on-conflict ${policy.value} ${key} --dry-run`;
  return (
    <Card title="Restore">
      <div class="restore">
        <div class="row">
          <label class="field">
            Point in time (UTC)
            <input
              placeholder="Newest"
              autocomplete="off"
              value={typed.value}
              onInput={({ currentTarget }) => (typed.value = currentTarget.value)}
            />
          </label>
          <div class="field">
            Existing keys
            <Segmented
              label="Existing keys"
              options={CONFLICT_OPTIONS}
              value={policy.value}
              onChange={(value) => (policy.value = value)}
            />
          </div>
        </div>
        {isListed ? (
          <Command text={`undermoon backup restore ${location} ${cluster}${flags}`} />
        ) : (
          <Notice tone="warning">
            Enter a time within a restorable period, such as{' '}
            <code>{new Date(backup.periods.at(-1)?.to ?? 0).toISOString()}</code>.
          </Notice>
        )}
        <p class="muted">
          This prints the plan. To restore, repeat it without <code>--dry-run</code>. Run it on a
          machine that has the archive’s credentials and key. To undo particular writes instead,
          find them first:
        </p>
        <Command text={`undermoon backup log ${location} ${key} --since 1h`} />
      </div>
      {backup.keyCounts.length > 0 && (
        <KeyCounts counts={backup.keyCounts} onPick={(picked) => (typed.value = picked)} />
      )}
    </Card>
  );
}

function KeyCounts({
  counts,
  onPick,
}: {
  counts: Backup['keyCounts'];
  onPick: (at: string) => void;
}) {
  const max = Math.max(1, ...counts.map(({ keys }) => keys));
  const rows = counts.map(({ time, keys }) => ({ at: new Date(time).toISOString(), keys }));
  const columns: Column<(typeof rows)[number]>[] = [
    {
      header: 'Choose a point (UTC)',
      render: ({ at }) => (
        <button type="button" class="button small" onClick={() => onPick(at)}>
          {at}
        </button>
      ),
    },
    { header: 'Keys', isNumeric: true, render: ({ keys }) => formatInteger(keys) },
    {
      header: 'Keys over time',
      render: ({ keys }) => <div class="key-bar" style={{ '--share': `${keys / max}` }} />,
    },
  ];
  return <Table label="Keys over time" columns={columns} rows={rows.toReversed()} />;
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
      Last verification of a sample: {format(sampleAgeMs)}. Last full verification:{' '}
      {format(verificationAgeMs)}.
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
