// SENTINEL, INFO and ROLE on the Sentinel port.
//
// The proxy poses as a Redis Sentinel. It reports a proxy's standalone port as the master, and reader ports as its
// replicas. A view (`SentinelView`) is a snapshot of the proxies that can currently be named.
import { hash } from 'node:crypto';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import {
  listMasterNames,
  type NamedMaster,
  rankProxies,
  resolveMasters,
  type SentinelView,
} from '../../control/sentinel-view.ts';
import { REDIS_VERSION } from '../../stats/info.ts';
import type { SentinelCall, SentinelCommand } from './sentinel-session.ts';

type Fields = Readonly<Record<string, string | number>>;

const NO_SUCH_MASTER = 'ERR No such master with that name';
const HELP = [
  'SENTINEL <subcommand> [<arg> ...]. Subcommands are:',
  ...['CKQUORUM', 'GET-MASTER-ADDR-BY-NAME', 'MASTER', 'REPLICAS', 'SENTINELS'].map(
    (name) => `${name} <master-name>`,
  ),
  'MASTERS',
  'MYID',
  'HELP',
];

const ADDRESS: SentinelCommand = { arity: 3, runWithView: writeAddress };
const MASTER = withMaster(({ writer }, view, master) =>
  writeInstance(writer, describeMaster(view, master)),
);
const MASTERS: SentinelCommand = {
  arity: 2,
  runWithView: ({ session, writer }, view) =>
    writeInstances(
      writer,
      resolveMasters(view, session.peer).map((master) => describeMaster(view, master)),
    ),
};
/**
 * Must not list standalone ports: StackExchange.Redis 2.8.58 never fails over to a server that it saw as a second
 * master.
 */
const REPLICAS = withMaster(({ session, writer }, view, master) => {
  // Some clients always take the first one.
  const readers = rankProxies(view.readers, session.peer);
  writeInstances(
    writer,
    readers.map((reader) => describeReplica(reader, master.address)),
  );
});

/** Includes the aliases of Valkey. */
export const DISCOVERY_COMMANDS: Readonly<Record<string, SentinelCommand>> = {
  info: { arity: -1, runWithView: writeInfo },
  role: { arity: 1, runWithView: writeRole },
  'sentinel|ckquorum': { arity: 3, runWithView: writeQuorum },
  'sentinel|get-master-addr-by-name': ADDRESS,
  'sentinel|get-primary-addr-by-name': ADDRESS,
  'sentinel|help': { arity: 2, run: writeHelp },
  'sentinel|master': MASTER,
  'sentinel|masters': MASTERS,
  'sentinel|myid': {
    arity: 2,
    runWithView: ({ writer }, { self }) => writer.bulk(hash('sha1', self ?? '')),
  },
  'sentinel|primaries': MASTERS,
  'sentinel|primary': MASTER,
  'sentinel|replicas': REPLICAS,
  'sentinel|sentinels': withMaster(({ writer }, view) =>
    writeInstances(writer, view.sentinels.map(describeSentinel)),
  ),
  'sentinel|slaves': REPLICAS,
};

/**
 * Resolves the master name in `args[2]`. It is 'unavailable' if this proxy has no address to offer. A proxy without
 * metadata cannot tell whether a name exists, so it calls none 'unknown'.
 */
function findMaster(
  { session, args }: SentinelCall,
  view: SentinelView,
): NamedMaster | 'unknown' | 'unavailable' {
  const name = String(args[2]);
  const names = listMasterNames(view.cluster, view.databases.length);
  if (names.length > 0 && !names.includes(name)) return 'unknown';
  return resolveMasters(view, session.peer).find((master) => master.name === name) ?? 'unavailable';
}

/** Creates a `SENTINEL <subcommand> <master-name>` command, which calls `write` if the name can be resolved. */
function withMaster(
  write: (call: SentinelCall, view: SentinelView, master: NamedMaster) => unknown,
): SentinelCommand {
  const runWithView = (call: SentinelCall, view: SentinelView): void => {
    const master = findMaster(call, view);
    if (master === 'unknown') call.writer.error(NO_SUCH_MASTER);
    else if (master === 'unavailable') call.writer.error(`IDONTKNOW ${describeProblem(view)}`);
    else write(call, view, master);
  };
  return { arity: 3, runWithView };
}

function describeProblem({ cluster, problem }: SentinelView): string {
  const reason = cluster === null ? 'it has no cluster metadata' : problem;
  return `This proxy cannot name a working master: ${reason ?? 'no proxy is available'}. Try another Sentinel.`;
}

/** Handles GET-MASTER-ADDR-BY-NAME. If no address is available, it closes the connection without a reply. */
function writeAddress(call: SentinelCall, view: SentinelView): void {
  const { session, writer } = call;
  const master = findMaster(call, view);
  if (master === 'unknown') writer.nullArray();
  // Some clients take a null as final, and others an error. All of them expect that a Sentinel can be down.
  else if (master === 'unavailable') session.isEnding = true;
  else
    writer
      .array(2)
      .bulk(getAddressHost(master.address))
      .bulk(`${getAddressPort(master.address)}`);
}

function writeQuorum(call: SentinelCall, view: SentinelView): void {
  const { writer } = call;
  const usable = `${view.sentinels.length + 1} usable Sentinels.`;
  if (findMaster(call, view) === 'unknown') writer.error(NO_SUCH_MASTER);
  else if (isDown(view)) writer.error(`NOQUORUM ${usable} ${describeProblem(view)}`);
  else writer.simple(`OK ${usable} Quorum and failover authorization can be reached`);
}

/** Checks whether no proxy can take new clients. */
function isDown({ candidates }: SentinelView): boolean {
  return candidates.length === 0;
}

function writeHelp({ writer }: SentinelCall): void {
  writer.array(HELP.length);
  for (const line of HELP) writer.simple(line);
}

function writeRole({ writer }: SentinelCall, { cluster, databases }: SentinelView): void {
  const names = listMasterNames(cluster, databases.length);
  writer.array(2).bulk('sentinel').array(names.length);
  for (const name of names) writer.bulk(name);
}

function writeInfo({ session, args, writer }: SentinelCall, view: SentinelView): void {
  const { clock, startedMs, connections } = session.context;
  const masters = resolveMasters(view, session.peer).map(
    ({ name, address }, i) =>
      `master${i}:name=${name},status=${isDown(view) ? 'sdown' : 'ok'},address=${address},slaves=${view.readers.length},sentinels=${view.sentinels.length + 1}`,
  );
  const sections = {
    Server: [
      `redis_version:${REDIS_VERSION}`,
      'redis_mode:sentinel',
      `run_id:${hash('sha1', view.self ?? '')}`,
      `tcp_port:${view.self === null ? 0 : getAddressPort(view.self)}`,
      `uptime_in_seconds:${Math.floor((clock.monotonicMs() - startedMs) / 1000)}`,
    ],
    Clients: [`connected_clients:${connections.size}`],
    Sentinel: [
      `sentinel_masters:${masters.length}`,
      'sentinel_tilt:0',
      'sentinel_tilt_since_seconds:-1',
      'sentinel_running_scripts:0',
      'sentinel_scripts_queue_length:0',
      'sentinel_simulate_failure_flags:0',
      ...masters,
    ],
  };
  const requested = args.slice(1).map((arg) => String(arg).toLowerCase());
  const isAll =
    requested.length === 0 || requested.some((name) => /^(?:all|default|everything)$/.test(name));
  const texts = Object.entries(sections)
    .filter(([title]) => isAll || requested.includes(title.toLowerCase()))
    .map(([title, lines]) => `# ${title}\r\n${lines.join('\r\n')}\r\n`);
  writer.bulk(texts.join('\r\n'));
}

/** The fields of Redis Sentinel, in its order. Those that mean nothing here are constant. */
function describeInstance(name: string, address: NodeAddress, flags: string): Fields {
  return {
    name,
    ip: getAddressHost(address),
    port: getAddressPort(address),
    runid: hash('sha1', address),
    flags,
    'link-pending-commands': 0,
    'link-refcount': 1,
    'last-ping-sent': 0,
    'last-ok-ping-reply': 0,
    'last-ping-reply': 0,
    ...(flags.includes('s_down') && { 's-down-time': 0 }),
    'down-after-milliseconds': 2000,
  };
}

function describeMaster(view: SentinelView, { name, address }: NamedMaster): Fields {
  return {
    ...describeInstance(name, address, isDown(view) ? 's_down,master' : 'master'),
    'info-refresh': 0,
    'role-reported': 'master',
    'role-reported-time': 0,
    'config-epoch': view.epoch,
    'num-slaves': view.readers.length,
    'num-other-sentinels': view.sentinels.length,
    quorum: 1,
    'failover-timeout': 180_000,
    'parallel-syncs': 1,
  };
}

/** Redisson ignores a replica unless its master is the address that the client was given. */
function describeReplica(address: NodeAddress, master: NodeAddress): Fields {
  return {
    ...describeInstance(address, address, 'slave'),
    'info-refresh': 0,
    'role-reported': 'slave',
    'role-reported-time': 0,
    'master-link-down-time': 0,
    'master-link-status': 'ok',
    'master-host': getAddressHost(master),
    'master-port': getAddressPort(master),
    'slave-priority': 100,
    'slave-repl-offset': 0,
    'replica-announced': 1,
  };
}

function describeSentinel(address: NodeAddress): Fields {
  return {
    ...describeInstance(hash('sha1', address), address, 'sentinel'),
    'last-hello-message': 0,
    'voted-leader': '?',
    'voted-leader-epoch': 0,
  };
}

function writeInstances(writer: RespWriter, instances: readonly Fields[]): RespWriter {
  writer.array(instances.length);
  for (const fields of instances) writeInstance(writer, fields);
  return writer;
}

function writeInstance(writer: RespWriter, fields: Fields): RespWriter {
  const entries = Object.entries(fields);
  writer.map(entries.length);
  for (const [field, value] of entries) writer.bulk(field).bulk(`${value}`);
  return writer;
}
