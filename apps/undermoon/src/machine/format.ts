import { PATHS, PORTS, type MachineList, type PendingRotation } from '@undermoon/machine';
import { formatBytes, formatTime } from '@undermoon/runtime';

import { formatTable } from '../output/status-table.ts';

/** How many Sentinel addresses are printed. Clients discover the others through these. */
const SENTINELS_SHOWN = 3;

export function formatMachineList(result: MachineList): string {
  const rows = result.machines.map((each) => [
    each.address,
    each.isControl ? 'control, data' : 'data',
    each.cluster ?? '(spare)',
    `${each.servers - each.freeServers} of ${each.servers}`,
    each.version ?? '-',
    each.certificateExpiresAt === null
      ? '-'
      : formatTime(each.certificateExpiresAt * 1000, 'seconds').slice(0, 10),
    each.problem ?? 'ok',
  ]);
  const head = [
    'ADDRESS',
    'ROLE',
    'CLUSTER',
    'SERVERS USED',
    'VERSION',
    'CERTIFICATE UNTIL',
    'HEALTH',
  ];
  const rotation = result.rotation === null ? [] : [formatRotation(result.rotation)];
  return [formatTable(head, rows), formatSummary(result), ...rotation].join('\n\n');
}

/** Describes this machine after `init` or `join`. */
export function formatJoinResult(result: MachineList): string {
  const { self, machines } = result;
  const own = machines.find(({ address }) => address === self);
  const role = own?.cluster ? `It serves the cluster ${own.cluster}` : 'It is a spare';
  const lastRedis = PORTS.firstRedis + Math.max(...machines.map(({ servers }) => servers)) - 1;
  const redis = [...new Set([PORTS.firstRedis, lastRedis])].join('-');
  const internal = [PORTS.etcd, PORTS.etcdPeer, redis, PORTS.broker, PORTS.coordinatorMetrics];
  const name = result.cluster?.name;
  const members = machines.filter(({ cluster }) => cluster === name).slice(0, SENTINELS_SHOWN);
  const sentinels = members.map(({ address }) => `${address}:${PORTS.sentinel}`).join(' ');
  const sentinel =
    members.length === 0
      ? ''
      : `\n  Sentinels        ${sentinels} (master "${name}", same CA, no Sentinel password)`;
  return `
Machine ${self} is ready. ${role}.
${formatSummary(result)}

  cluster clients  rediss://${self}:${PORTS.proxy}
  other clients    rediss://${self}:${PORTS.standalone} (or Sentinel, to survive the loss of this machine)${sentinel}
  replica reads    rediss://${self}:${PORTS.reader}
  CA               ${PATHS.ca}
  password         ${PATHS.password}
  console          https://${machines.find(({ isControl }) => isControl)?.address}:${PORTS.broker}/ (log in with "undermoon token create <you> --role operate")
  firewall         ${PORTS.proxy}-${PORTS.replica} for clients; between machines ${PORTS.proxy}, ${PORTS.standalone}, ${PORTS.replica}, ${internal.join(', ')} and ${PORTS.proxyControl}`;
}

/** Says how large the cluster is, what may fail, and what to do next. */
export function formatSummary({ cluster, machines, risk, controlAdvice }: MachineList): string {
  const lines: string[] = [];
  if (cluster !== null) {
    const { name, shards, replicas, maxMemoryBytes } = cluster;
    const none = machines.length === 1 ? 'no replica yet' : 'no replicas';
    const copies = [none, 'one replica each', 'two replicas each'][replicas];
    const size = `${shards} ${shards === 1 ? 'shard' : 'shards'} with ${copies}`;
    lines.push(
      `The cluster ${name} has ${size}, and holds up to ${formatBytes(shards * maxMemoryBytes)}.`,
    );
  }
  lines.push(
    risk === null ? 'Any one machine can fail.' : `Not every machine may fail now: ${risk}.`,
  );
  if (controlAdvice !== null) lines.push(`${controlAdvice}.`);
  if (cluster?.scaleCommand) {
    const purpose = cluster.replicas === 0 ? '' : ' for data instead of as spares';
    lines.push(`To use the free servers${purpose}, run:\n\n  ${cluster.scaleCommand}`);
  }
  return lines.join('\n');
}

function formatRotation({ goal, waitingFor, command, tokenHolder }: PendingRotation): string {
  const advice =
    tokenHolder === null
      ? 'It continues by itself. If it does not, see "journalctl -u undermoon-rotate" there, and run:'
      : `Get the token with "undermoon machine rotate" on ${tokenHolder}, and run this on each:`;
  return `A credential rotation is waiting for ${waitingFor.join(', ')} to ${goal}.
${advice}

  ${command}

If a machine is lost for good, run "undermoon machine remove <address>" instead.`;
}

/**
 * Passes a token on stdin, because every user can read the arguments of a process, and sudo logs them. Unlike a pipe
 * from `echo` or a variable, a here-string stays private when `sudo` is put in front.
 */
export function formatTokenCommand(command: string, token: string): string {
  return `undermoon ${command} - <<< ${token}`;
}
