import { until } from '@undermoon/testkit';
import { clusterDocument, type NodeDocument } from '../broker-http.ts';
import { withClient } from '../chaos/contents.ts';
import { getKeySlot } from '../databases.ts';
import { queryFields, queryText } from '../query-node.ts';
import { crashHost, getProxy } from '../test-cluster.ts';
import { archiveNewWrites, type BackupTestbed, WAIT } from './backup-testbed.ts';
import { writeStaticKeys } from './fixed-data.ts';

/** Checks whether clients write to any of the slots from `from` to `to`. */
function hasData({ database }: BackupTestbed, [from, to]: readonly number[]): boolean {
  const slot = getKeySlot(database, '');
  return database === 0 || (Number(from) <= slot && slot <= Number(to));
}

/** Fetches the masters whose slots have data. */
export async function fetchMasters(
  testbed: BackupTestbed,
): Promise<[NodeDocument, ...NodeDocument[]]> {
  const { cluster } = testbed;
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
  const [first, ...rest] = nodes.filter(({ slots }) =>
    slots.some(({ range_list: ranges }) => ranges.some((range) => hasData(testbed, range))),
  );
  if (first === undefined) throw new Error('no master has slots');
  return [first, ...rest];
}

/** Writes until no server can resume a replication stream from before this call. */
export async function overflowBacklogs(testbed: BackupTestbed): Promise<void> {
  const readOffset = async (address: string, name: string): Promise<number> =>
    Number((await queryFields(address, 'INFO', 'replication')).get(name));
  const servers: { address: string; offset: number }[] = [];
  for (const master of await fetchMasters(testbed)) {
    const offset = await readOffset(master.address, 'master_repl_offset');
    const replicas = master.repl.peers.map((peer) => peer.node_address);
    servers.push(...[master.address, ...replicas].map((address) => ({ address, offset })));
  }
  for (let pass = 0; pass < 2; pass++)
    await withClient(testbed.cluster.url, (client) => writeStaticKeys(client, testbed.database));
  // A replica may not have the writes yet, and a backlog keeps what a connected reader has not received.
  for (const { address, offset } of servers) {
    const isTrimmed = async (): Promise<boolean> =>
      (await readOffset(address, 'repl_backlog_first_byte_offset')) > offset + 1;
    await until(`the backlog of ${address} overflows`, isTrimmed, WAIT);
  }
}

/** Kills a host whose last writes are archived but not replicated. Returns a point that has those writes. */
export async function loseArchivedWrites(
  testbed: BackupTestbed,
  master: NodeDocument,
): Promise<number> {
  const sendToReplicas = (...command: [string, ...string[]]) =>
    Promise.all(master.repl.peers.map((peer) => queryText(peer.node_address, ...command)));
  // The replicas still respond, but apply nothing, so the archivers have to move to the master.
  await sendToReplicas('CLIENT', 'PAUSE', `${WAIT.timeoutMs}`, 'WRITE');
  const time = await archiveNewWrites(testbed);
  await testbed.writes.recordCrash(() =>
    crashHost(getProxy(testbed.cluster, master.proxy_address)),
  );
  await sendToReplicas('CLIENT', 'KILL', 'TYPE', 'master');
  await sendToReplicas('CLIENT', 'UNPAUSE');
  return time;
}

/** Restarts a Redis server without its data. */
export async function restartEmpty(
  { cluster, writes }: BackupTestbed,
  address: string,
): Promise<void> {
  const server = cluster.processes.find((candidate) => candidate.address === address);
  if (server === undefined) throw new Error(`there is no server at ${address}`);
  await writes.recordCrash(() => server.restart());
}

/** Scales the cluster slowly, and calls `during` as soon as a destination has begun to receive keys. */
export async function scale<T>(
  testbed: BackupTestbed,
  shards: number,
  during: (destination: string) => Promise<T>,
): Promise<T> {
  const { cluster } = testbed;
  await cluster.brokerClient.changeClusterConfig(cluster.name, {
    migration_bytes_per_second: '200000',
  });
  const findDestination = async (): Promise<string | null> => {
    for (const { address } of await fetchMasters(testbed))
      if (await hasRecord(testbed, address, 'staged')) return address;
    return null;
  };
  const started = until('a migration starts', findDestination, WAIT);
  return (await Promise.all([started.then(during), cluster.scale({ shards }, WAIT)]))[0];
}

/** Archives a point at which a destination serves its slots, while the metadata still gives them to the source. */
export async function delayCommit(testbed: BackupTestbed, destination: string): Promise<number> {
  const { coordinators } = testbed.cluster;
  for (const coordinator of coordinators) coordinator.pause();
  try {
    await until('the slots are handed over', () => hasRecord(testbed, destination, 'taken'), WAIT);
    return await archiveNewWrites(testbed);
  } finally {
    for (const coordinator of coordinators) coordinator.resume();
  }
}

/** Checks whether a server's migration record has slots with data in this state. */
function hasRecord(
  testbed: BackupTestbed,
  address: string,
  state: 'staged' | 'taken',
): Promise<boolean> {
  return withClient(`redis://${address}/15`, async (client) => {
    const record = await client.get('undermoon:migrations');
    return (record ?? '')
      .split('\n')
      .flatMap((line) => (line.startsWith(state) ? (line.split(' ')[3]?.split(',') ?? []) : []))
      .some((range) => hasData(testbed, range.split('-').map(Number)));
  });
}
