import { formatBytes } from '@undermoon/runtime';

import type { SettingView } from '../../src/api-types.ts';
import { ActionButton } from '../actions/action-button.tsx';
import { usePoll } from '../api.ts';
import { Badge, Card } from '../components/basics.tsx';
import { Loaded, Notices } from '../components/shared.tsx';
import { type Column, Table } from '../components/table.tsx';
import type { ClusterProps } from './cluster-page.tsx';

const PROBLEMS = { pending: 'Not applied yet', rejected: 'Rejected', drift: 'Changed' };
const SIZES = new Set(['maxmemory', 'repl-backlog-size']);

export function SettingsView({ cluster }: ClusterProps) {
  const polled = usePoll('GET api/clusters/:name/settings', { name: cluster.name });
  const blank = { kind: 'configure', cluster: cluster.name, name: '', value: '' } as const;
  const renderActions = (setting: SettingView) => {
    const action = {
      ...blank,
      name: setting.name,
      value: setting.value ?? setting.inForce[0]?.value ?? '',
      setting,
    };
    return (
      <span class="actions">
        {setting.value !== setting.default && (
          <ActionButton look="small" action={{ ...action, value: null }} />
        )}
        <ActionButton look="small" action={action} />
      </span>
    );
  };
  const columns: Column<SettingView>[] = [
    { header: 'Setting', render: ({ name }) => <code>{name}</code> },
    { header: 'In force', render: (setting) => <InForce setting={setting} /> },
    { header: 'Default', render: (setting) => setting.default || '–' },
    {
      header: 'Description',
      render: ({ description }) => <p class="prose muted">{description}</p>,
    },
    { header: 'Actions', isAction: true, render: renderActions },
  ];
  return (
    <>
      <Notices messages={polled.data?.notices ?? []} />
      <Card title="Cluster and Redis settings" aside={<ActionButton look="small" action={blank} />}>
        <Loaded from={polled}>
          {({ settings }) => (
            <Table
              label="Settings"
              columns={columns}
              rows={settings}
              getKey={({ name }) => name}
              pageSize={100}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

function InForce({ setting: { name, value: stored, inForce } }: { setting: SettingView }) {
  const format = (text: string) => {
    if (!SIZES.has(name) || !/^\d+$/.test(text)) return text || 'none';
    return text === '0' ? 'no limit' : formatBytes(Number(text));
  };
  const isStoredShown = inForce.some(({ value }) => value === stored);
  return (
    <div class="prose">
      {inForce.length === 0 && <p>Unknown</p>}
      {inForce.map(({ value, where, problem }) => (
        <p>
          {value !== null && <strong>{format(value)}</strong>}{' '}
          {where !== null && (
            <>
              <Badge tone="warning">{problem === null ? 'Differs' : PROBLEMS[problem]}</Badge> on{' '}
              {where}
            </>
          )}
        </p>
      ))}
      {!isStoredShown && stored !== null && <p class="muted">Stored as {stored}</p>}
      {stored === null && <p class="muted">Local configuration</p>}
    </div>
  );
}
