import { hash } from 'node:crypto';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import type { LocalClient } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { fetchSentinelView } from '../../request/fetch-sentinel-view.ts';
import { replyWhenDone } from '../../request/reply-when-done.ts';
import { ALL_EVENTS, resolveMasters, type SentinelView } from '../../request/sentinel-view.ts';
import { isLettuce } from '../pubsub/sentinel-events.ts';

type Fields = Readonly<Record<string, string | number>>;

const LIST_REPLICAS: ReadonlySet<string> = new Set(['replicas', 'slaves']);

/** Handles SENTINEL, whose subcommand and arity have been checked. */
export function sentinelCommand(client: LocalClient, args: readonly Buffer[]): void {
  const { session, context, underlying } = client;
  const subcommand = String(args[1])
    .toLowerCase()
    .replace('primaries', 'masters')
    .replace('primary', 'master');
  const name = args[2]?.toString('latin1', 0, 256);
  const names = name === undefined || name === ALL_EVENTS ? [] : [name];
  // Some clients probe with SENTINEL MASTERS on their data connections, so only a name marks the connection.
  if (name !== undefined) session.usesSentinel = true;
  if (LIST_REPLICAS.has(subcommand) && isLettuce(session)) names.push(ALL_EVENTS);
  replyWhenDone(client, (done) =>
    fetchSentinelView(context, names, (view) => {
      const request = { subcommand, name: name ?? '', peer: underlying.peer };
      done(encodeClientReply(client, (writer) => writeReply(writer, view, request)));
    }),
  );
}

function writeReply(
  writer: RespWriter,
  view: SentinelView,
  { subcommand, name, peer }: Readonly<Record<'subcommand' | 'name' | 'peer', string>>,
): RespWriter {
  if (subcommand === 'myid') return writer.bulk(hash('sha1', view.self ?? ''));
  const masters = resolveMasters(view, peer);
  if (subcommand === 'masters') {
    // Most versions of redis-py try the next Sentinel if the name is missing, but not after an error.
    const known = [...masters].flatMap(([each, at]) =>
      at ? [describeMaster(view, each, at)] : [],
    );
    return writeInstances(writer, known);
  }
  const address = masters.get(name);
  const isLookup = subcommand === 'get-master-addr-by-name';
  // Likewise, redis-rb 4 tries the next one only after a null.
  if (isLookup && !address) return writer.nullArray();
  if (address === undefined) return writer.error('ERR No such master with that name');
  if (LIST_REPLICAS.has(subcommand)) return writer.array(0);
  if (subcommand === 'sentinels')
    return writeInstances(writer, view.sentinels.map(describeSentinel));
  const usable = `${view.sentinels.length + 1} usable Sentinels.`;
  if (address === null) {
    const reason = view.problem ?? 'the proxy for that name is not available';
    const head = subcommand === 'ckquorum' ? `NOQUORUM ${usable}` : 'IDONTKNOW';
    return writer.error(
      `${head} This proxy cannot name a master: ${reason}. Try another Sentinel.`,
    );
  }
  if (isLookup)
    return writer
      .array(2)
      .bulk(getAddressHost(address))
      .bulk(`${getAddressPort(address)}`);
  if (subcommand === 'master') return writeInstance(writer, describeMaster(view, name, address));
  return writer.simple(`OK ${usable} Quorum and failover authorization can be reached`);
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
    'down-after-milliseconds': 2000,
  };
}

function describeMaster(view: SentinelView, name: string, address: NodeAddress): Fields {
  return {
    ...describeInstance(name, address, 'master'),
    'info-refresh': 0,
    'role-reported': 'master',
    'role-reported-time': 0,
    'config-epoch': view.epoch,
    'num-slaves': 0,
    'num-other-sentinels': view.sentinels.length,
    quorum: 1,
    'failover-timeout': 180_000,
    'parallel-syncs': 1,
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
