// The systemd units of a machine, as a pure function of its state. No unit requires another, so that one failure
// never stops a second service.
import type { ManagedFile } from './host.ts';
import {
  CONTROL_SERVICES,
  getRedisSocketPath,
  listRedisUnits,
  PATHS,
  REBOOT_GRACE_MINUTES,
} from './layout.ts';
import { getCommand } from './release.ts';
import { BACKUP_SANDBOX, COMMAND_SANDBOX, HOOK_SANDBOX, SERVER_SANDBOX } from './sandbox.ts';
import type { MachineState } from './state.ts';

/** Certificates that expired while the machine was off are renewed first. */
const ORDER = `Wants=network-online.target
After=network-online.target undermoon-sync.service
StartLimitIntervalSec=0`;
const SUPERVISED = 'Restart=always\nRestartSec=1\nLimitNOFILE=65536';
/** Where the Redis servers of a standby replicate from its service. */
const STANDBY_PORT = 6007;
/** The certificate that those servers expect of `standby run`. */
export const STANDBY_TLS_FLAGS: readonly string[] = [
  '--tls-cert-file',
  PATHS.certificate,
  '--tls-key-file',
  PATHS.certificate,
];
const CONTROL_GROUPS = 'undermoon undermoon-control';

export function renderUnits(state: MachineState): ManagedFile[] {
  const cli = quote(...getCommand(state.release, 'undermoon'));
  // The socket gets the server's primary group, which the proxy shares. RuntimeDirectoryPreserve would move the
  // directory to /run/private, out of the proxy's reach.
  const redis = `ExecStart=/bin/bash ${PATHS.redisWrapper} /var/lib/undermoon-redis-%i ${getRedisSocketPath('%i')} \\
  ${quote(state.engine.file, state.engine.argv0)} ${PATHS.config}/redis.conf --tls-port %i
KillMode=mixed
${SERVER_SANDBOX}
MemoryDenyWriteExecute=yes
Group=undermoon
StateDirectory=undermoon-redis-%i
RuntimeDirectory=undermoon-redis-%i
RuntimeDirectoryMode=0750
TimeoutStopSec=5min
${SUPERVISED}`;
  const sync = `Type=oneshot\nExecStart=${cli} machine sync\nTimeoutStartSec=1min\n${COMMAND_SANDBOX}`;
  const rotate = `ExecStart=${cli} machine rotate --service\nRestart=on-failure\nRestartSec=3\n${COMMAND_SANDBOX}`;
  const timer =
    '[Timer]\nOnActiveSec=1min\nOnUnitActiveSec=10min\nAccuracySec=1s\n\n[Install]\nWantedBy=timers.target\n';
  const proxy = runProgram(state, 'proxy', 'undermoon');
  return [
    toUnit('redis@', 'Redis server on port %i', redis),
    toUnit(
      'proxy',
      'proxy',
      proxy,
      `${ORDER}\nAfter=${listRedisUnits(state.size.servers).join(' ')}`,
    ),
    toUnit('sync', 'certificate renewal', sync, 'After=time-sync.target network-online.target'),
    { path: `${PATHS.units}/undermoon-sync.timer`, text: timer },
    toUnit('rotate', 'credential rotation', rotate),
    ...renderRebootUnits(cli),
    ...(state.etcdPeers === undefined ? [] : renderControlUnits(state)),
    ...renderBackupUnit(state, cli),
    ...renderStandbyUnit(state, cli),
  ];
}

/**
 * systemd stops units in reverse order: `handover`, the proxy, `detach`, and then the control plane. See reboot.ts.
 * A failed `resume` must leave its unit active, because otherwise the next shutdown would skip the handover.
 */
function renderRebootUnits(cli: string): ManagedFile[] {
  const hook = `-${cli} machine hook`;
  const common = `RemainAfterExit=yes\nTimeoutStopSec=2min\n${HOOK_SANDBOX}`;
  // A `resume` that is still waiting would undo the handover.
  const handover = `Environment=GRACE_PERIOD=${REBOOT_GRACE_MINUTES}m
ExecStart=${hook} resume
ExecStop=-/bin/sh -c 'test -z "$$MAINPID" || kill "$$MAINPID"'
ExecStop=${hook} handover --grace \${GRACE_PERIOD}
${common}`;
  const control = CONTROL_SERVICES.map((name) => `undermoon-${name}.service`).join(' ');
  return [
    toUnit(
      'handover',
      'handover of masters at shutdown',
      handover,
      `${ORDER}\nWants=undermoon-detach.service\nAfter=undermoon-proxy.service undermoon-detach.service`,
    ),
    toUnit(
      'detach',
      'detachment of replicas at shutdown',
      `Type=oneshot\nExecStop=${hook} detach\n${common}`,
      `${ORDER}\nBefore=undermoon-proxy.service\nAfter=${control}`,
    ),
  ];
}

function renderControlUnits(state: MachineState): ManagedFile[] {
  // Without a quorum, etcd can hang on SIGTERM, which would delay a recovery.
  const etcd = `${readConfig('etcd', 'undermoon-control')}
MemoryDenyWriteExecute=yes
User=undermoon-etcd
StateDirectory=undermoon-etcd
TimeoutStopSec=10
ExecStart=${quote(state.etcd)}`;
  // A unit of its own, so that no interruption can leave the flag in place for a later start.
  // After a crash, the flag can drop log entries that the database has already applied, so a new member that replayed
  // the log would diverge. Once there is a snapshot, new members get a copy of the database instead.
  const recovery = `${etcd} --force-new-cluster --snapshot-count=1
UnsetEnvironment=ETCD_SNAPSHOT_COUNT
Type=notify`;
  const exclusive = 'Conflicts=undermoon-etcd.service\nAfter=undermoon-etcd.service';
  const broker = `${runProgram(state, 'broker', CONTROL_GROUPS)}\nStateDirectory=undermoon-broker`;
  const coordinator = runProgram(state, 'coordinator', CONTROL_GROUPS);
  return [
    toUnit('etcd', 'etcd member', `${etcd}\n${SUPERVISED}`),
    {
      path: `${PATHS.units}/undermoon-etcd-recovery.service`,
      text: `[Unit]\n${exclusive}\n\n[Service]\n${recovery}\n`,
    },
    toUnit('broker', 'broker', broker, `${ORDER}\nAfter=undermoon-etcd.service`),
    // It withdraws its failure reports as it stops, for which it needs the broker.
    toUnit('coordinator', 'coordinator', coordinator, `${ORDER}\nAfter=undermoon-broker.service`),
  ];
}

/** It runs as root in a sandbox, so that it shares a directory and the credentials with root's own backup commands. */
function renderBackupUnit({ backup, bundle }: MachineState, cli: string): ManagedFile[] {
  if (backup === undefined) return [];
  const { location, keep, snapshotFrom, uploadInterval } = backup;
  const args = quote(
    bundle.cluster,
    location,
    ...(keep === undefined ? [] : ['--keep', keep]),
    ...(snapshotFrom === undefined ? [] : ['--snapshot-from', snapshotFrom]),
    ...(uploadInterval === undefined ? [] : ['--upload-interval', uploadInterval]),
  );
  const directory = location.startsWith('/') ? quote(location) : '';
  // The colon turns off the expansion of variables.
  const service = `ExecStart=:${cli} backup run ${args}
${BACKUP_SANDBOX}
ReadWritePaths=${directory}
${SUPERVISED}`;
  return [toUnit('backup', 'backup', service, `${ORDER}\nAfter=remote-fs.target`)];
}

/** It ends with the promotion, and writes its mark into the archive then. */
function renderStandbyUnit({ standby, bundle, address }: MachineState, cli: string): ManagedFile[] {
  if (standby === undefined) return [];
  const { location } = standby;
  const listen = ['--listen-host', address, '--listen-port', `${STANDBY_PORT}`];
  const service = `ExecStart=:${cli} standby run ${quote(bundle.cluster, location, ...STANDBY_TLS_FLAGS, ...listen)}
${BACKUP_SANDBOX}
ReadWritePaths=${location.startsWith('/') ? quote(location) : ''}
Restart=on-failure
RestartSec=3`;
  return [toUnit('standby', 'standby', service, `${ORDER}\nAfter=remote-fs.target`)];
}

function runProgram({ release }: MachineState, name: string, groups: string): string {
  const command = quote(...getCommand(release, `undermoon-${name}`));
  return `ExecStart=${command}\n${readConfig(name, groups)}\n${SUPERVISED}`;
}

function readConfig(name: string, groups: string): string {
  return `EnvironmentFile=${PATHS.config}/${name}.conf
EnvironmentFile=-${PATHS.config}/${name}.local.conf
${SERVER_SANDBOX}
SupplementaryGroups=${groups}`;
}

function toUnit(name: string, description: string, service: string, order = ORDER): ManagedFile {
  const text = `# Generated by undermoon. Make your changes with "systemctl edit".
[Unit]
Description=undermoon ${description}
${order}

[Service]
SyslogIdentifier=%N
${service}

[Install]
WantedBy=multi-user.target
`;
  return { path: `${PATHS.units}/undermoon-${name}.service`, text };
}

/** See "Quoting" in systemd.syntax(7). */
function quote(...words: readonly string[]): string {
  const quoted = words.map((word) => (/^[\w@/.:-]+$/.test(word) ? word : JSON.stringify(word)));
  return quoted.join(' ').replaceAll('%', '%%');
}
