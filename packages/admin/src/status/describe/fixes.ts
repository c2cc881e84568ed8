// The fix of every problem code. Commands come from `Instructions`, so that they work in the reader's installation.
import { adviseOnExistingData, getAddressPort, getControlAddress } from '@undermoon/cluster-meta';
import { nameSome, quoteForShell } from '@undermoon/runtime';

import type { BrokenPath, Fix, Outage } from './fix-details.ts';
import type { Instructions } from './installation.ts';
import type { ProblemCode } from '../problem-codes.ts';

const CHECK_COORDINATOR =
  'If this lasts, check that a coordinator can reach the proxy and a working broker';
// After a failed snapshot, Redis rejects writes until the next one, which may not be due for an hour.
// After a partial write to the AOF, Redis recovers but can leave a gap in the file, and then fails to start.
// A plain BGSAVE is rejected while the AOF is being rewritten.
const FREE_DISK =
  'Free up disk space. Then send it "BGREWRITEAOF" if it has an AOF, which may now be corrupt, and "BGSAVE SCHEDULE" if the error remains';
const SYNC_LOGS =
  'the logs of both servers, which name the cause. Usually the disk or the memory of the replica is full, or the writes during a sync exceed "client-output-buffer-limit replica" on the master';
/** For a master that rejects a probe, if no other problem has the details. */
const REJECTION_FIXES: Partial<Record<ProblemCode, string>> = {
  MEMORY_FULL: 'Delete keys, or raise its maxmemory',
  DISK_WRITE_ERROR: 'Free up disk space, and check its log',
  SERVER_BUSY: 'Send it "SCRIPT KILL" or "FUNCTION KILL"',
  MIN_REPLICAS_NOT_MET:
    'Restore its replicas. To accept writes without them, send it "CONFIG SET min-replicas-to-write 0"',
  SERVER_LOGIN_REJECTED:
    'Send it "ACL LOG" to see what was denied, and restore the password and the rules of the proxy\'s user',
};
const PASSWORD_FIXES = {
  password: 'Set password and control_password on all proxies',
  control_password: 'Set the same control_password on all brokers, coordinators and proxies',
  backend_password:
    'Set requirepass and masterauth on the Redis servers, and backend_password on the proxies',
};

/** Picks the text for the kind of installation, or else `usual`. */
function select(
  { kind }: Instructions,
  usual: string,
  others: Partial<Record<Instructions['kind'], string>>,
): string {
  return others[kind] ?? usual;
}

const freeMemory: Fix<'MEMORY_FULL'> = ({ cluster, shardCount }, { setMemory, scale }) =>
  `Delete keys, raise the limit${setMemory(cluster)}, or scale out${scale(cluster, { shards: shardCount + 1 })}`;

function startMember(kind: 'etcd' | 'broker' | 'coordinator'): Fix<'BROKER_DOWN'> {
  return ({ subject, host }, how) => {
    const start = `Start it${how.start(kind, subject)}, or restore connectivity. Check its log${how.log(kind, subject)}`;
    const machines = `${start}. If it is gone for good, ${how.remove(subject)}, and ${how.addSpare()}`;
    const byHand =
      kind === 'etcd'
        ? `Start etcd on ${host}. If it is gone for good, remove it with "etcdctl member remove <id>", and add another`
        : `Start undermoon-${kind} on ${host}, or a replacement elsewhere. If it was removed on purpose, run "undermoon forget ${quoteForShell(subject)}"`;
    return select(how, byHand, { machines, up: start, compose: start, kubernetes: start });
  };
}

function suggestReplacement(
  { cluster, needsSpare, replaceableProxy }: Outage & { cluster: string | null },
  how: Instructions,
): string {
  if (needsSpare) return `. If it is gone for good, ${how.addSpare(cluster)}`;
  if (replaceableProxy === undefined) return '';
  return `. To replace the proxy now, run "${how.cli} proxy failover ${replaceableProxy}"`;
}

function movePod(proxy: string, how: Instructions): string {
  return `set spec.separateNodes to Required${how.edit}. A pod moves when it is deleted${how.restart('host', proxy)}, unless its volume is local: then delete its claim too, while the shard's other pods are in sync`;
}

/** Returns the location of a backup if it is safe to paste into a shell. It comes from an archiver. */
function formatLocation(report: { readonly location: string } | null): string {
  return report && /^[\w/][\w/:.@-]*$/.test(report.location) ? report.location : '<location>';
}

function repairPath({ error, isSourceAtFault, from, to, ...path }: BrokenPath): string {
  const hosts = nameSome(path.sourceHosts);
  if (error === 'dns') return `Check name resolution on ${hosts}`;
  if (error === 'tls')
    return `Check the certificates and the TLS settings of ${from.name} and ${to.name}`;
  if (error === 'login') return `Give ${from.name} and ${to.name} the same password`;
  if (error === 'rejected')
    return `Check the connection limit, the open file limit and the log of ${to.name}`;
  const count = path.ports.length;
  const ports =
    count === 0 ? 'the port' : `TCP port${count > 1 ? 's' : ''} ${nameSome(path.ports)}`;
  return isSourceAtFault
    ? `Allow connections from ${from.host} to ${ports} of the other hosts, and check its routes and its open file limit`
    : `Allow connections from ${hosts} to ${ports} on ${to.host}, and check that ${to.name} listens on an address that they can reach and is below its open file limit`;
}

/** The fix of each code, in the order of `PROBLEM_KINDS`. */
export const FIXES: { readonly [Code in ProblemCode]: Fix<Code> } = {
  BROKER_NOT_READY: (_, { log }) => `Restore the broker's storage. Check its log${log('broker')}`,
  METADATA_LOST: ({ hasConflicts }, { cli, kind }) => {
    if (!hasConflicts)
      return `Run "${cli} recover" to rebuild the broker metadata from the proxies`;
    return kind === 'kubernetes'
      ? `Do not delete the resource: the existing keys are still there. The operator registers the proxies again; "${cli} recover" shows what is still missing`
      : `Do not create a cluster: the existing keys are still there. Register all previous proxies with "${cli} proxy add <address> --redis <servers> --skip-check", then run "${cli} recover" to see what is still missing`;
  },
  NO_COORDINATOR: (_, { start, log }) =>
    `Start undermoon-coordinator${start('coordinator')}. Check its log${log('coordinator')}`,
  BROKER_CUT_OFF: ({ broker }) =>
    `Allow connections to ${broker}, or stop it if another can take over. If it is reachable, check the coordinators' broker address and token`,
  MASS_FAILURE: () => 'Restart the proxies or restore connectivity',
  FAILOVER_BLOCKED: ({ subject, reason, command, loss }, { cli }) => {
    const force = `run "${command.replace(/^undermoon/, cli)}", which loses ${loss}`;
    return reason === 'PARTNER_DOWN' || reason === 'REPLICA_DOWN'
      ? `Bring back ${subject} or its replica, whichever is down, with its data and its proxy. As a last resort, ${force}`
      : `Bring ${subject} and its proxy back if they still have the data. Otherwise ${force}`;
  },
  BROKER_UNREACHABLE: (_, { start, log }) =>
    `Start a broker${start('broker')}, or restore its storage or connectivity. Check its log${log('broker')}`,
  SLOTS_DOWN: () =>
    'Restore the broker and its storage so that failover resumes, or start the proxies and Redis servers that are down',

  SHARD_UNAVAILABLE: ({ address, isPortDown, isTimeout, hasListedCause, rejection }, how) => {
    if (hasListedCause) return 'Fix the likely cause, which is listed as a separate problem';
    const log = `its log${how.log('proxy', address)}`;
    const search = isPortDown
      ? `Check the firewall and the network for ${address}, the proxy's clients_max and open file limit, and ${log}`
      : `Check the shard's Redis servers${isTimeout ? ' for a slow command or a CLIENT PAUSE,' : ''} and the network between its hosts. For the proxy, check ${log}. docs/operations/troubleshooting.md explains the error`;
    return (rejection && REJECTION_FIXES[rejection]) ?? search;
  },
  PROXY_UNREACHABLE: (outage, how) =>
    `Start it${how.start('host', outage.subject)}, or restore connectivity${suggestReplacement(outage, how)}`,
  PROXY_UNUSABLE: ({ subject, cause, host, port }, { log }) =>
    cause === 'network'
      ? `Allow connections from clients and coordinators to TCP port ${port} on ${host}`
      : `Check its CPU usage and its log${log('proxy', subject)}, and any firewall in front of TCP port ${port}`,
  PROXY_OUT_OF_FILES: ({ subject, host }, { fileLimit, restart }) =>
    `Raise its open file limit (${fileLimit}), and restart it${restart('proxy', subject)}. If the limit is high already, check fs.file-max on ${host}`,
  PROXY_FAILED: ({ subject, cluster, host, state, downServers, unwritableServer }, how) => {
    const port = `connections to TCP port ${getAddressPort(getControlAddress(subject))} on ${host}`;
    const start = how.start('host', subject);
    if (state === 'blocked') return `Allow ${port} from the other hosts`;
    if (state === 'down')
      return `Start the proxy and its Redis servers${start}, or ${cluster === null ? how.remove(subject) : how.addSpare(cluster)}. If it is running, allow ${port}`;
    if (downServers.length > 0)
      return `The proxy is running, but Redis is down. Start ${downServers.join(' and ')}${downServers.length > 1 ? start : how.start('redis', downServers[0])}, or restore connectivity`;
    if (unwritableServer)
      return `Redis server ${unwritableServer} cannot write to disk. ${FREE_DISK}`;
    if (how.kind === 'kubernetes') return `If this lasts, ${how.addSpare()}`;
    return `To reuse it now, run "${how.cli} proxy add ${subject}"`;
  },
  UPGRADE_REQUIRED: () =>
    'Turn the new feature off with the newer CLI until every component is upgraded, or restart this one with the newer release',
  PROXY_BEHIND: () => CHECK_COORDINATOR,
  REPLICA_ADDRESS_DOWN: () =>
    'Start the proxy with this replica_address, and open the port in the firewall',
  // To its proxy, a master that a command blocks looks like a dead one.
  MASTER_UNREACHABLE: (outage, how) =>
    `Start it${how.start('redis', outage.subject)}, or restore connectivity. If it is running, a slow command may block it: see "${how.cli} slowlog ${outage.cluster}"${suggestReplacement(outage, how)}`,
  SHARD_DOWN: ({ subject, proxy, usesSpares }, { start, cli }) => {
    const lastResort = `. If it is gone for good, run "${cli} proxy failover ${proxy}${subject === proxy ? '' : ` --node ${subject}`} --force", which needs a free server for each shard and loses all keys of these slots`;
    return `Keep its data, and start it${start(subject === proxy ? 'host' : 'redis', subject)}${usesSpares ? lastResort : ''}`;
  },
  MASTER_NOT_SERVING: () => CHECK_COORDINATOR,
  SERVER_NOT_EMPTY: ({ subject, proxy, data }, { kind, cli, restart }) => {
    const erase = `delete the pod's volume claim, and then the pod${restart('host', subject)}`;
    return adviseOnExistingData(data, proxy, cli, kind === 'kubernetes' ? erase : undefined);
  },
  SERVER_NOT_RESET: () => 'Remove the cause, or delete its data files and restart it',
  MASTER_RESTARTED: ({ subject, proxy }, { cli }) =>
    'Start the replica and its proxy if they are down. ' +
    `Otherwise run "${cli} proxy failover ${proxy} --node ${subject} --force", which serves the best reachable copy and loses the writes that it lacks. ` +
    `If it is unknown which copy is newer, that gives up the master's: to keep it, name the replica and its proxy instead`,
  SERVER_BUSY: ({ subject, proxy }) =>
    `Send "SCRIPT KILL" or, for a function, "FUNCTION KILL" to proxy ${proxy}. ` +
    `If the reply is UNKILLABLE, wait, or send "SHUTDOWN NOSAVE" to ${subject} and start it again`,
  SERVER_LOGIN_REJECTED: () =>
    "Make the server's requirepass or ACL user match the proxy's backend_password again. There is no failover for this",
  SERVER_LOADING: () => 'Wait for it. Restarting it would begin the loading again',
  SERVER_MAX_CLIENTS: () =>
    'Stop clients that connect to it directly, or that block or watch keys through its proxy. Then raise its maxclients',
  MIN_REPLICAS_NOT_MET: ({ subject }) =>
    `Restore its replica. To accept writes without one, send "CONFIG SET min-replicas-to-write 0" to ${subject}`,
  // A replica exits on a disk error.
  REPLICA_UNREACHABLE: (outage, how) =>
    `Start it${how.start('redis', outage.subject)}, or restore connectivity. If it has exited, check its log${how.log('redis', outage.subject)} and its disk space${suggestReplacement(outage, how)}`,
  REPLICA_MISSING: ({ cluster, replicas }, { addSpare, scale }) =>
    `If this lasts, ${addSpare(cluster)}${replicas === null ? '' : `, or keep fewer replicas${scale(cluster, { replicas })}`}`,
  REPLICA_LAGGING: ({ master }) => `If this lasts, check its load and its connection to ${master}`,
  REPLICA_OUT_OF_SYNC: ({ subject, master, isMasterDown }, { log }) =>
    isMasterDown
      ? 'Do not restart the replica: it may have the only copy of the data'
      : `If this lasts, check its log${log('redis', subject)}, and that it can connect and log in to ${master}`,
  FULL_SYNC_FAILING: ({ isDiskFull, masterRelease, denied }) => {
    if (denied)
      return `Run "ACL SETUSER ${denied.user} +psync +sync +replconf +ping" on ${denied.master}`;
    if (isDiskFull) return 'Free up disk space';
    if (masterRelease === undefined) return `Read ${SYNC_LOGS}`;
    return `Restart the replica with ${masterRelease}. If that does not help, read ${SYNC_LOGS}`;
  },
  REPLICATION_UNSAFE: () =>
    'Configure all servers of the shard as described in docs/reference/compatibility.md',
  WRONG_ROLE: ({ proxy }, { log }) =>
    `If this lasts, look for the reason in the log of proxy ${proxy}${log('proxy', proxy)}`,
  MEMORY_FULL: freeMemory,
  DISK_WRITE_ERROR: ({ proxy, canSwitch }, { cli }) =>
    `${FREE_DISK}${canSwitch ? `; meanwhile, "${cli} proxy drain ${proxy}" promotes its replicas` : ''}`,
  SLOTS_UNASSIGNED: ({ cluster }, { cli }) =>
    `Check the slots with "${cli} cluster info ${cluster}". If some stay unassigned, restore the broker's metadata from a backup`,
  ACCESS_DENIED: ({ variable }, { cli }) =>
    variable === null
      ? `Check its certificate, and the TLS options in "${cli} status --help-all"`
      : `Set ${variable}`,

  CLIENT_PORTS_UNREACHABLE: ({ vantage }, { cli }) =>
    `Open the proxies' cluster ports to ${vantage}, or run "${cli} status" where the clients are`,
  RECENT_DATA_LOSS: ({ cluster }, { cli }) =>
    `See "${cli} events --cluster ${cluster} --since 1h", and check the data. This is shown for an hour`,
  CLUSTER_STANDBY: ({ cluster }, { cli }) =>
    `To make it the primary, run "${cli} standby promote ${cluster}"`,
  STANDBY_BEHIND: ({ cluster, isRunning, location }, { kind, cli, log }) => {
    const isService = kind === 'machines' || kind === 'kubernetes';
    if (isRunning || isService)
      return `Check the standby's log${isService ? log('standby') : ''}, and the backup of the primary`;
    const archive = formatLocation(location === null ? null : { location });
    return `Start "${cli} standby run ${cluster} ${archive} --key-file <file>"`;
  },
  CLUSTER_DEMOTED: ({ cluster, isSuperseded }, how) => {
    const demote = `${how.cli} standby demote ${cluster}`;
    if (!isSuperseded) return `Promote its standby, or run "${demote} --undo"`;
    const usual = `run "${how.cli} standby run ${cluster} <location> --key-file <file>"`;
    const follow = select(how, usual, {
      machines: 'run "undermoon machine standby <location>"',
      kubernetes: `run "${demote}", and set spec.standby${how.edit}`,
    });
    return `Send clients to the new primary. To follow its archive, ${follow}`;
  },
  CLUSTER_NOT_FENCED: ({ cluster }, { cli }) =>
    `If you have promoted a standby, run "${cli} standby demote ${cluster}" now. Otherwise, find out who else has the archive's key or the archiver's token`,
  BACKUP_STALE: ({ cluster, report }, { kind, log, start }) => {
    if (kind !== 'manual' && kind !== 'up')
      return `Check the archiver's log${log('backup')}. If it is not running, start it${start('backup')}`;
    const args = `${cluster} ${formatLocation(report)} --key-file <file>`;
    const stop = `If you no longer want a backup, run "undermoon cluster config unset ${cluster} backup_archive_id"`;
    return report?.mode === 'snapshot'
      ? `Run "undermoon backup snapshot ${args}" and check its schedule. ${stop}`
      : `Check the archiver's log, or start it with "undermoon backup run ${args}". ${stop}`;
  },
  BACKUP_DAMAGED: ({ cluster, report, needsReplay }, how) => {
    const location = formatLocation(report);
    const verify = `undermoon backup verify ${location}${needsReplay ? ' --replay' : ''}`;
    const automatic = 'A running archiver takes new snapshots by itself';
    const manual = `Take a new backup with "undermoon backup snapshot ${cluster} ${location} --key-file <file>"`;
    const usual = `${report?.mode === 'snapshot' ? manual : automatic}. "${verify} --key-file <file>" names the objects and the newest intact point. Put them back from a copy and verify again, or let them expire, or run "undermoon backup init ${cluster} <new-location> --force --key-file <file>" and back up to that`;
    return select(how, usual, {
      compose: `${automatic}. "docker compose run --rm backup ${verify}" names the objects and the newest intact point`,
      kubernetes: `${automatic}. Check its log${how.log('backup')}. To start a new backup, change spec.backup.location${how.edit}`,
    });
  },
  BACKUP_RETENTION_FAILING: () =>
    'Remove the cause, such as a missing s3:DeleteObject permission, or run the archiver without --keep. It tries again every minute, or with the next snapshot',
  ERROR_RATE_HIGH: ({ cluster, type, isClientError, user, commands }, { cli, setMemory }) => {
    if (type === 'NOPERM') {
      const rules = commands.map((command) => {
        if (command === '') return `'~<key pattern>'`;
        return command.includes('|') ? `'+${command}'` : `+${command}`;
      });
      // The command is meant to be pasted into a shell.
      const name = /^\w[\w.@:-]*$/.test(user) ? user : '<user>';
      return `If the access is intended, run "${cli} user set ${cluster} ${name} ${rules.join(' ')}". Otherwise, stop the client; ACL LOG on a proxy shows it, and what was denied`;
    }
    if (type === 'NOAUTH' || type === 'WRONGPASS')
      return `Give the clients a valid password, and check with "${cli} user list ${cluster}" that their user is enabled. ACL LOG on a proxy shows failed logins`;
    if (type === 'CROSSSLOT') return 'Give the keys of each command the same {hash tag}';
    if (type === 'EXECABORT')
      return 'Fix any other problem of the cluster first. A transaction is aborted when one of its commands is rejected, and the client gets the reason';
    if (type === 'OOM') return `Delete keys, or raise the limit${setMemory(cluster)}`;
    return isClientError
      ? 'Correct or roll back the application of these users, which gets the full error message'
      : "Check the shard's Redis servers and the network between the proxies. docs/operations/troubleshooting.md explains the error that the clients get";
  },
  CLIENTS_WAITING: ({ cluster, waitsFor }, { cli }) =>
    ({
      server: `Look for slow commands with "${cli} slowlog ${cluster}". If there are none, check the disk, swap and CPU of the shard's hosts, and the network to its replicas`,
      link: 'Check the network between these hosts for a wrong MTU, packet loss, or a firewall that drops established connections, and the CPU of the receiving proxy',
      routes: `Check that a coordinator reaches the proxy, and look for a stalled handover with "${cli} cluster migrations ${cluster}"`,
    })[waitsFor],
  TRANSACTION_STUCK: () =>
    'Bring that shard back, or repair the network between its proxy and the others. The keys are then unlocked without further steps',
  KEYS_MOVING: () =>
    "Wait. If it lasts, bring back any shard that is down: the broker's log names the proxy that it waits for",
  CANNOT_COMMIT: () =>
    'Give every server Redis 7 or later or Valkey, at least 16 databases, and the command or permission that the message names. Until then, give the keys of a command the same {tag}',
  LARGE_COPIES: ({ cluster, prefix }, { cli }) => {
    if (prefix === undefined)
      return `To see the keys and the rule that would keep them together, run "${cli} status" with an operate token`;
    return prefix === null
      ? 'Give the keys that are used together the same {tag}, or move the application to database 1, which is on one shard'
      : `Keep these keys on one shard with "${cli} cluster prefix add ${cluster} ${prefix}"`;
  },
  LATENCY_HIGH: ({ cluster }, { cli }) =>
    `Run "${cli} slowlog ${cluster}", and stop the client that sends the slow commands. If there are none, check the CPU and the network of the shard's hosts`,
  MEMORY_HIGH: freeMemory,
  MIGRATION_DELAYED: ({ cluster, isHandedOver }, { cli }) =>
    isHandedOver
      ? 'Start the replica and its proxy, or restore connectivity'
      : `If it makes no progress, remove the cause or run "${cli} cluster migrations ${cluster} --cancel"`,
  MIGRATION_PAUSED: ({ cluster }, { cli }) =>
    `Resume them with "${cli} cluster migrations ${cluster} --resume"`,
  MIGRATION_UNSUPPORTED: ({ legacyProxy, upgradedProxy }) =>
    `If it started before the upgrade, roll back ${upgradedProxy} as docs/guides/upgrade-from-0.6.md describes. Otherwise, upgrade ${legacyProxy}`,
  SHAPE_UNFINISHED: ({ cluster, shardCount, replicas }, { kind, addSpare, scale }) =>
    kind === 'kubernetes'
      ? `If this lasts, ${addSpare(cluster)}`
      : `Request the shape that you want again, or remove the surplus${scale(cluster, { shards: shardCount, replicas })}`,
  PROXY_FLAPPING: ({ subject }, { cli }) =>
    `Look for the cause in the logs of its host. When you have fixed it, run "${cli} proxy undrain ${subject}"`,
  PROXY_DRAINED: ({ subject, purpose }, { cli }) =>
    purpose === 'reboot'
      ? `Wait before you reboot another machine. To keep its place until you undrain it, run "${cli} proxy drain ${subject}"`
      : `${purpose === 'recovery' ? 'To use it now' : 'After the maintenance'}, run "${cli} proxy undrain ${subject}"`,
  SPARE_UNREACHABLE: ({ subject, cluster }, { start, remove }) =>
    cluster === null
      ? `Start the proxy and its Redis servers${start('host', subject)}, or ${remove(subject)}`
      : `Start it${start('redis', subject)}, so that it can replace a server that fails`,
  SPARES_RESERVED: ({ subject, neededBy }, { cli, addSpare }) =>
    `Remove its address from all clients and run "${cli} proxy assign ${subject} ${neededBy} --force", or ${addSpare(neededBy)}`,
  SPARE_UNUSABLE: ({ subject, chunkCluster }, { kind, cli, remove }) =>
    chunkCluster === null || kind === 'kubernetes'
      ? `Restart its Redis servers with the version and memory of the cluster's${kind === 'machines' ? ' with "undermoon machine upgrade"' : ''}, or ${remove(subject)}`
      : `Let the cluster use any server with "${cli} cluster convert ${chunkCluster}", or ${remove(subject)}`,
  ETCD_MEMBER_DOWN: startMember('etcd'),
  BROKER_DOWN: startMember('broker'),
  COORDINATOR_DOWN: startMember('coordinator'),
  BROKERS_ON_ONE_HOST: (_, how) =>
    select(how, 'Run three brokers on different hosts with --storage-type etcd', {
      machines: `Until there are three, ${how.addSpare()}`,
      compose: `Start the others${how.start('broker')}`,
      kubernetes: `Use three nodes, and set spec.brokers to 3${how.edit}. The operator then spreads the brokers`,
    }),
  SHARD_IN_ONE_ZONE: ({ subject, isSpread, replicaProxy }, how) => {
    if (isSpread) return 'Bring the replicas in the other zones back in sync';
    if (how.kind === 'kubernetes')
      return `Add a node in another zone, and ${movePod(subject, how)}`;
    return `Add a spare in another zone with "${how.cli} proxy add <address> --redis <servers> --zone <zone>", then move a replica there: stop proxy ${replicaProxy}, and run "${how.cli} proxy failover ${replicaProxy}"`;
  },
  LINK_DOWN: (path, { showFirewall }) =>
    `${repairPath(path)}${showFirewall === undefined ? '' : `. See also "${showFirewall}"`}`,
  DISK_FULL: ({ subject }) => `Free up disk space on ${subject}`,
  CLOCK_SKEW: ({ subject }, { kind }) =>
    `Synchronize the clock of ${subject} with NTP${kind === 'machines' ? ': run "timedatectl set-ntp true" on it' : ''}`,
  NO_WITNESS: ({ cluster }, { addSpare }) => `If this lasts, ${addSpare(cluster)}`,
  PROXY_UNSUPPORTED: () =>
    'Run the same release on all components. For undermoon 0.6, follow docs/guides/upgrade-from-0.6.md',
  NO_LEASES: () =>
    'Do not set "lease" to 0, and run the same release on all proxies, coordinators and brokers',
  BROKER_LOGIN_FAILED: () =>
    'Give brokers and proxies the same control_password, and check their certificates',
  USERS_NOT_ENFORCED: () =>
    'Check that a coordinator is running, that its token has the admin role, and that all proxies and coordinators run the same release',
  USERS_WITHOUT_CONTROL_PASSWORD: () => PASSWORD_FIXES.control_password,
  REDIS_SETTING_DRIFT: ({ cluster, name }, { setRedis }) =>
    `Restore it with CONFIG SET on the server, or store the new value${setRedis(cluster, name)}`,
  REDIS_SETTING_REJECTED: ({ cluster, name }, { cli, setRedis }) =>
    `Correct it${setRedis(cluster, name)}, or remove it with "${cli} cluster config unset ${cluster} ${name}"`,
  CERTIFICATE_EXPIRES: (_, how) =>
    select(how, 'Replace the files; they are reloaded without a restart', {
      machines:
        'Run "undermoon machine sync" on that machine, which renews its certificate. If the CA expires, run "undermoon machine rotate"',
      kubernetes:
        'Renew the certificate in the Secret that spec.tls names; it is reloaded without a restart',
    }),

  VERSIONS_DIFFER: ({ cluster }, { upgrade }) => upgrade(cluster ?? '<cluster>'),
  VECTOR_UPDATES_NOT_REPLICATED: () =>
    'In scripts, update an element with VREM and VADD, and its attributes with VSETATTR. Outside scripts, nothing is lost',
  NO_PERSISTENCE: ({ cluster }, how) =>
    how.kind === 'kubernetes'
      ? `Set spec.backup${how.edit}, or move the data to a cluster with spec.persistence.enabled`
      : how.launcherDirectory
        ? 'Start a new cluster with "undermoon up --keep", which writes its data to disk'
        : `Enable snapshots with "${how.cli} cluster config set ${cluster} save '3600 1'", or set "appendonly yes"${how.reconfigureRedis(cluster)}`,
  NO_BACKUP: ({ cluster }, { startBackup }) => startBackup(cluster),
  HOT_KEYS_ACROSS_SHARDS: ({ cluster }, { cli }) =>
    `Find the keys with "${cli} hotkeys ${cluster}". Give those that are used together the same {tag}, or move the application to database 1, which is on one shard`,
  BACKLOG_SMALL: ({ cluster, size }, { cli }) =>
    `Run "${cli} cluster config set ${cluster} repl-backlog-size ${size}"`,
  OPEN_FILES_LOW: ({ subject }, { fileLimit, restart }) =>
    `Raise its open file limit to 65536 (${fileLimit}), and restart it${restart('proxy', subject)}`,
  CLIENTS_HIGH: ({ subject }, how) => {
    const variable = `UNDERMOON_CLIENTS_MAX${how.configure('proxy')}`;
    const setting = select(how, 'clients_max and the open file limit', {
      machines: `${variable} and restart it${how.restart('proxy', subject)}`,
      compose: variable,
      kubernetes: `clients_max${how.configure('proxy')}`,
    });
    return `Use fewer connections, or raise ${setting}`;
  },
  NO_MAXMEMORY: ({ cluster }, { setMemory }) => `Set a limit${setMemory(cluster)}`,
  MEMORY_OVERCOMMITTED: ({ cluster }, { setMemory }) =>
    `Add memory, or lower the limit${setMemory(cluster)}`,
  NO_SPARE: ({ cluster, isChunks }, { kind, addSpare }) =>
    kind === 'manual'
      ? `Start a proxy with ${isChunks ? 'two Redis servers' : 'as many Redis servers as that host has'} on another host, and run "undermoon proxy add <address> --redis <servers>"`
      : `To get one, ${addSpare(cluster)}`,
  SHARD_ON_ONE_HOST: ({ subject }, how) => {
    if (how.kind === 'machines')
      return `On other hardware, ${how.addSpare()}. Then ${how.remove(subject)}`;
    if (how.kind === 'kubernetes') return `Add a node, and ${movePod(subject, how)}`;
    return `Add a spare on another machine with "${how.cli} proxy add <address> --redis <servers>", then stop proxy ${subject} and run "${how.cli} proxy failover ${subject}"`;
  },
  MASTERS_UNBALANCED: ({ cluster }, { cli }) =>
    `Run "${cli} cluster rebalance ${cluster} --by masters"`,
  SHARD_SETTINGS_DIFFER: ({ cluster, name }, how) => {
    if (how.kind === 'kubernetes') return `If this lasts, ${how.addSpare()}`;
    const needsRestart = name === 'appendonly' || name === 'databases';
    return `Give all servers one value${needsRestart ? how.reconfigureRedis(cluster) : how.setRedis(cluster, name)}`;
  },
  RECEIPTS_DENIED: ({ subject, user }) =>
    `Run "ACL SETUSER ${user} +spublish +ssubscribe &__undermoon_*" on ${subject}. On Redis 6, use +publish +subscribe`,
  SYNC_SETTINGS_UNSUITABLE: ({ cluster, settings, needsRestart }, how) => {
    const pairs = Object.entries(settings).map(
      ([name, value]) => `${name} ${value.includes(' ') ? `'${value}'` : value}`,
    );
    if (needsRestart) return `Set "${pairs.join('" and "')}"${how.reconfigureRedis(cluster)}`;
    const command = `"${how.cli} cluster config set ${cluster} ${pairs.join(' ')}"`;
    return how.kind === 'kubernetes'
      ? `Remove them from spec.redisArgs, or if they are not there, run ${command}`
      : `Run ${command}`;
  },
  NO_PASSWORD: ({ setting }) => PASSWORD_FIXES[setting],
  ETCD_UNPROTECTED: () =>
    'Start etcd with TLS and --client-cert-auth, and set etcd_tls, etcd_ca_file, etcd_cert_file and etcd_key_file on the brokers',
  NO_TLS: (_, { kind, edit }) =>
    kind === 'kubernetes'
      ? `Set spec.tls${edit}`
      : 'Set tls_cert_file, tls_key_file and tls_ca_file, and move tls_mode through allow and prefer to require',
  DEVELOPMENT_SECURITY: (_, { cli }) => `To try them, run "${cli} up --secure"`,
};
