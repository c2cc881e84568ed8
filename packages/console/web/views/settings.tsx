import type { SettingView } from '../../src/api-types.ts';
import { ActionButton } from '../actions/action-button.tsx';
import { usePoll } from '../api.ts';
import { Card } from '../components/basics.tsx';
import { Loaded } from '../components/shared.tsx';
import { type Column, Table } from '../components/table.tsx';
import type { ClusterProps } from './cluster-page.tsx';

export function SettingsView({ cluster }: ClusterProps) {
  const polled = usePoll('GET api/clusters/:name/settings', { name: cluster.name });
  const blank = { kind: 'configure', cluster: cluster.name, name: '', value: '' } as const;
  const renderActions = (setting: SettingView) => {
    const action = { ...blank, name: setting.name, value: setting.value, setting };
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
    { header: 'Value', render: ({ value }) => <strong>{value}</strong> },
    { header: 'Default', render: (setting) => setting.default ?? '–' },
    {
      header: 'Description',
      render: ({ description }) => <p class="prose muted">{description}</p>,
    },
    { header: 'Actions', isAction: true, render: renderActions },
  ];
  return (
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
  );
}
