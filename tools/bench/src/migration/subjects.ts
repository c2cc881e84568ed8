import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { startSlotCopy } from '@undermoon/migration';
import { textOf, type RespValue } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { findValkey, RawClient, type RedisServer, until } from '@undermoon/testkit';
import { fromOldProxy, throughProxies } from './proxy-pair.ts';
import { LAST_SLOT, measureMove, MOVE_MS_MAX, type Mover, type ServerPair } from './server-pair.ts';
import type { DataSet, MoveSubject } from './subject.ts';

const FINISH_MS_MAX = 10_000;
/** redis-cli asks for each key and prints it. */
const OUTPUT_BYTES_MAX = 2 ** 30;
const IDLE = ['small', 'large', 'mixed'];
const run = promisify(execFile);

/** All that can be measured here: those on Valkey only where there is one. */
export function findSubjects(): readonly MoveSubject[] {
  const valkey = findValkey();
  const plain = { engine: null, isCluster: false };
  const subjects: MoveSubject[] = [
    {
      name: 'undermoon',
      title: 'undermoon, Redis',
      move: (data) => measureMove(plain, data, ourMover(data)),
    },
    {
      name: 'undermoon-fast',
      title: 'undermoon with --speed 200, Redis',
      only: ['busy'],
      move: (data) => measureMove(plain, data, (pair) => throughProxies(pair, 200_000_000)),
    },
    {
      name: 'old',
      title: 'mgr-0.2 from a stand-in for 0.6, 1,000 keys a page, Redis',
      only: IDLE,
      move: (data) => measureMove(plain, data, fromOldProxy),
    },
    {
      name: 'reshard',
      title: 'redis-cli --cluster reshard, Redis Cluster',
      move: (data) => measureMove({ engine: null, isCluster: true }, data, by(reshard)),
    },
  ];
  if (valkey === null) return subjects;
  return [
    ...subjects,
    {
      name: 'undermoon-valkey',
      title: 'undermoon, Valkey',
      only: IDLE,
      move: (data) => measureMove({ engine: valkey, isCluster: false }, data, ourMover(data)),
    },
    {
      name: 'valkey',
      title: 'CLUSTER MIGRATESLOTS, Valkey',
      move: (data) => measureMove({ engine: valkey, isCluster: true }, data, by(migrateSlots)),
    },
  ];
}

function ourMover({ clients }: DataSet): (pair: ServerPair) => Mover | Promise<Mover> {
  return clients === undefined ? by(copySlots) : throughProxies;
}

function by(move: (pair: ServerPair) => Promise<void>): (pair: ServerPair) => Mover {
  return (pair) => ({ move: () => move(pair) });
}

/** What a proxy does until it hands the slots over. */
async function copySlots({ source, destination }: ServerPair): Promise<void> {
  const copy = startSlotCopy({
    source: { address: addressOf(source) },
    destination: { address: addressOf(destination) },
    slots: [[0, LAST_SLOT]],
    taskId: 'bench',
    clock: systemClock,
    logger: silentLogger,
  });
  const ready = await copy.ready;
  const finished = ready.ok ? await copy.finish({ timeoutMs: FINISH_MS_MAX }) : ready;
  await copy.stop();
  if (!finished.ok) throw new Error(finished.message);
}

async function reshard({ source, destination }: ServerPair): Promise<void> {
  const [from, to] = await Promise.all([idOf(source), idOf(destination)]);
  const ends = ['--cluster-from', from, '--cluster-to', to, '--cluster-slots', `${LAST_SLOT + 1}`];
  const how = ['--cluster-yes', '--cluster-pipeline', '100', '--cluster-timeout', '60000'];
  await run('redis-cli', ['--cluster', 'reshard', source.address, ...ends, ...how], {
    maxBuffer: OUTPUT_BYTES_MAX,
  });
}

async function migrateSlots({ source, destination }: ServerPair): Promise<void> {
  await using client = await RawClient.connect(source.address);
  const to = await idOf(destination);
  const range = ['SLOTSRANGE', '0', `${LAST_SLOT}`, 'NODE', to];
  const started = await client.command('CLUSTER', 'MIGRATESLOTS', ...range);
  if (started.type === 'error') throw new Error(started.value);
  await until(
    'the slots have moved',
    async () => {
      const state = stateOf(await client.command('CLUSTER', 'GETSLOTMIGRATIONS'));
      if (state === 'failed' || state === 'cancelled') throw new Error(`the move has ${state}`);
      return state === 'success';
    },
    { timeoutMs: MOVE_MS_MAX, intervalMs: 10 },
  );
}

/** Of the only migration: its fields and their values come in turn. */
function stateOf(reply: RespValue): string | null {
  const [migration] = reply.type === 'array' ? reply.items : [];
  const fields = migration?.type === 'array' ? migration.items.map(textOf) : [];
  return fields[fields.indexOf('state') + 1] ?? null;
}

async function idOf(server: RedisServer): Promise<string> {
  await using client = await RawClient.connect(server.address);
  return textOf(await client.command('CLUSTER', 'MYID')) ?? '';
}

function addressOf(server: RedisServer): NodeAddress {
  const address = parseNodeAddress(server.address);
  if (address === null) throw new Error(`${server.address} is no address`);
  return address;
}
