import { useSignal } from '@preact/signals';
import { useContext } from 'preact/hooks';
import { formatBytes, formatDuration } from '@undermoon/runtime';

import type {
  GroupUsage,
  KeysView as Keys,
  KeyView,
  SlotHeat,
  SlowLog,
} from '../../src/api-types.ts';
import { SessionContext, usePoll, type Polled } from '../api.ts';
import { Bar, Card, Empty } from '../components/basics.tsx';
import { describeBucket, HeatMap } from '../components/heat-map.tsx';
import { Loaded, Search, Notices } from '../components/shared.tsx';
import { createNumberColumn, Table, type Column } from '../components/table.tsx';
import { formatCount, formatPercent, formatTimeOfDay, UNKNOWN } from '../lib/format.ts';
import { matchesSearch } from '../lib/text.ts';
import type { ClusterProps } from './cluster-page.tsx';

const KEY_COLUMNS: Column<KeyView>[] = [
  { header: 'Key', render: ({ key }) => <Name text={key} /> },
  { header: 'Slot', isNumeric: true, render: ({ slot }) => slot },
  { header: 'Shard', isNumeric: true, render: ({ shard }) => shard ?? UNKNOWN },
];

export const HOT_KEY_COLUMNS: Column<Keys['hotKeys'][number]>[] = [
  ...KEY_COLUMNS,
  {
    header: 'Accesses/s',
    isNumeric: true,
    render: ({ opsPerSecond }) => formatCount(opsPerSecond),
  },
  {
    header: 'Share',
    isNumeric: true,
    render: ({ share }) => <Bar fraction={share}>{formatPercent(share)}</Bar>,
  },
];

const BIG_KEY_COLUMNS: Column<Keys['bigKeys'][number]>[] = [
  ...KEY_COLUMNS,
  { header: 'Type', render: ({ type }) => type ?? UNKNOWN },
  { header: 'Size', isNumeric: true, render: ({ bytes }) => formatBytes(bytes) },
];

export const SLOW_LOG_COLUMNS: Column<SlowLog['entries'][number]>[] = [
  { header: 'Time', render: ({ time }) => formatTimeOfDay(time) },
  createNumberColumn('Duration', 'durationMs', formatDuration),
  { header: 'Command', render: ({ args }) => <Name text={args.join(' ')} /> },
  { header: 'Proxy', render: ({ proxy }) => <span class="address">{proxy}</span> },
  { header: 'Client', render: ({ client }) => <Name text={client ?? UNKNOWN} /> },
  { header: 'User', render: ({ user }) => <Name text={user ?? UNKNOWN} /> },
];

/** Text that a client chose. `bdi` keeps its direction marks from reordering the text around it. */
function Name({ text }: { text: string }) {
  return <bdi class="name">{text}</bdi>;
}

function Restricted({ title }: { title: string }) {
  return (
    <div class="card">
      <Empty icon="lock" title={title}>
        Key names can reveal data, so they need a token with the operate role or above.
      </Empty>
    </div>
  );
}

export function KeysView({ cluster: { name } }: ClusterProps) {
  const heat = usePoll('GET api/clusters/:name/heat', { name });
  const sampledAt = heat.data?.times.at(-1);
  return (
    <>
      <div class="columns wide-first">
        <Card title="Slot heat" hint="Sampled accesses, up to one hour">
          <Loaded from={heat}>
            {(data) =>
              data.times.length > 0 ? (
                <HeatMap heat={data} />
              ) : (
                <Empty icon="pulse" title="No samples yet" />
              )
            }
          </Loaded>
        </Card>
        <Card
          title="Busiest slots"
          hint={sampledAt === undefined ? '' : formatTimeOfDay(sampledAt)}
        >
          <Loaded from={heat}>{(data) => <BusiestSlots heat={data} />}</Loaded>
        </Card>
      </div>
      {useContext(SessionContext)?.canSeeKeys ? (
        <KeyTables cluster={name} />
      ) : (
        <Restricted title="Hot keys and big keys are hidden" />
      )}
    </>
  );
}

function BusiestSlots({ heat }: { heat: SlotHeat }) {
  const rows = [...(heat.rows.at(-1) ?? []).entries()]
    .filter(([, rate]) => rate > 0)
    .toSorted(([, a], [, b]) => b - a)
    .slice(0, 7);
  const listShards = (bucket: number) => {
    const first = bucket * heat.slotsPerBucket;
    const owners = heat.owners.filter(
      ({ start, end }) => start < first + heat.slotsPerBucket && end >= first,
    );
    return [...new Set(owners.map(({ shard }) => shard))].join(', ');
  };
  const columns: Column<[bucket: number, rate: number]>[] = [
    { header: 'Slots', render: ([bucket]) => describeBucket(heat, bucket) },
    { header: 'Shard', isNumeric: true, render: ([bucket]) => listShards(bucket) },
    { header: 'Accesses/s', isNumeric: true, render: ([, rate]) => formatCount(rate) },
  ];
  return <Table label="Busiest slots" columns={columns} rows={rows} empty="No samples" />;
}

function KeyTables({ cluster }: { cluster: string }) {
  const keys = usePoll('GET api/clusters/:name/keys', { name: cluster });
  return (
    <Loaded from={keys}>
      {({ time, hotKeys, bigKeys, users, prefixes, notices }) => (
        <>
          <Notices messages={notices} tone="info" />
          {/* Without any reply, empty lists would claim that there are no such keys. */}
          <div
            class="columns"
            hidden={
              notices.length > 0 &&
              [hotKeys, bigKeys, users, prefixes].every(({ length }) => length === 0)
            }
          >
            <Card title="Hot keys" hint={`Estimated from samples · ${formatTimeOfDay(time)}`}>
              <Table
                label="Hot keys"
                columns={HOT_KEY_COLUMNS}
                rows={hotKeys}
                empty="No hot keys"
              />
            </Card>
            <Card title="Big keys" hint="Found by scanning">
              <Table
                label="Big keys"
                columns={BIG_KEY_COLUMNS}
                rows={bigKeys}
                empty="No big keys"
              />
            </Card>
            <Usage title="Usage by prefix" header="Prefix" groups={prefixes} />
            <Usage title="Usage by user" header="User" groups={users} />
          </div>
        </>
      )}
    </Loaded>
  );
}

export function Usage({
  title,
  header,
  groups,
  hasMemory = true,
}: {
  title: string;
  header: string;
  groups: readonly GroupUsage[];
  hasMemory?: boolean;
}) {
  const busiest = Math.max(1, ...groups.map(({ opsPerSecond }) => opsPerSecond));
  const columns: Column<GroupUsage>[] = [
    { header, render: ({ name }) => <Name text={name} /> },
    {
      header: 'Accesses/s',
      isNumeric: true,
      render: ({ opsPerSecond }) => (
        <Bar fraction={opsPerSecond / busiest}>{formatCount(opsPerSecond)}</Bar>
      ),
    },
    ...(hasMemory ? [createNumberColumn('Memory', 'memoryBytes', formatBytes)] : []),
  ];
  return (
    <Card title={title}>
      <Table label={title} columns={columns} rows={groups} empty="No samples" />
    </Card>
  );
}

export function SlowLogView({ cluster: { name } }: ClusterProps) {
  const canSeeKeys = useContext(SessionContext)?.canSeeKeys;
  return canSeeKeys ? (
    <SlowCommands cluster={name} />
  ) : (
    <Restricted title="The slow log is hidden" />
  );
}

function SlowCommands({ cluster }: { cluster: string }) {
  const log = usePoll('GET api/clusters/:name/slowlog', { name: cluster });
  return <SlowCommandList log={log} hint="All proxies" columns={SLOW_LOG_COLUMNS} />;
}

export function SlowCommandList(props: {
  log: Polled<SlowLog>;
  hint: string;
  columns: typeof SLOW_LOG_COLUMNS;
}) {
  const { log, hint, columns } = props;
  const search = useSignal('');
  return (
    <>
      <Notices messages={log.data?.notices ?? []} />
      <Card
        title="Slow commands"
        hint={hint}
        aside={<Search label="Filter commands" value={search} />}
      >
        <Loaded from={log}>
          {({ entries }) => (
            <Table
              label="Slow commands"
              columns={columns}
              rows={entries.filter(({ args, proxy, client, user }) =>
                matchesSearch(search.value, [...args, proxy, client, user]),
              )}
              empty={log.data?.notices.length ? 'No entries were received' : 'No slow commands'}
              pageSize={25}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}
