import { dirname, resolve } from 'node:path';
import { getStatus } from '@undermoon/admin';
import { isUnresponsive } from '@undermoon/admin/internal';
import { readTextFile } from '@undermoon/runtime/node';

import { MachineError, refuse } from './errors.ts';
import { LONG_WAIT_MS, succeeds, type Host, type MachineOptions } from './host.ts';
import { PATHS } from './layout.ts';
import { openMachine, runOnHost, type Machine } from './machine.ts';
import { getCommand } from './release.ts';
import type { BackupService, StandbyService } from './state.ts';
import { STANDBY_TLS_FLAGS } from './unit-files.ts';

/** At boot, the services wait for `syncMachine`. This allows for two control machines that do not respond. */
const ETCD_WAIT_MS = 5000;

/** Options of `installBackupService`. */
export interface BackupServiceOptions extends MachineOptions, BackupService {
  /** Switches from another archive, which stays restorable. Default: false. */
  readonly force?: boolean | undefined;
}

/** Options of `installStandbyService`. */
export interface StandbyServiceOptions extends MachineOptions, StandbyService {
  /** Replaces the data of a demoted cluster even if the archive may lack some of it. Default: false. */
  readonly discard?: boolean | undefined;
}

/**
 * Renews the certificates that expire within 31 days, which needs no other machine, and fetches the cluster's DNS names
 * and list of brokers. It restarts nothing. systemd runs it at boot and every ten minutes.
 */
export function syncMachine(options: MachineOptions = {}): Promise<void> {
  return runOnHost(options, [], async (host) => {
    // Services start after this one, so waiting for a command that starts them would deadlock. It renews them too.
    if (host.system.isRoot() && !(await host.tryLock())) return;
    // At boot, the network may not be configured yet.
    const machine = await openMachine(host, { checksAddress: false });
    await machine.save();
    await machine.reloadRedis();
    const isBooting = !(await succeeds(host.run('systemctl', 'is-active', 'undermoon-proxy')));
    // This machine's etcd is waiting for this command, so a quorum takes two others.
    if (isBooting && machine.state.controlMachines.length < 3) return;
    if (await succeeds(machine.listMembers(ETCD_WAIT_MS))) await machine.save();
  });
}

/**
 * Creates an archive unless it exists, runs `undermoon backup run` as a service, and waits for a restorable point.
 * A directory on this machine's own disk is reported to `onProgress` as a warning.
 * @throws MachineError REFUSED while a master is down, or FAILED if the location is unusable, or the cluster has another archive
 */
export function installBackupService(options: BackupServiceOptions): Promise<void> {
  const names = ['location', 'keep', 'snapshotFrom', 'uploadInterval', 'env', 'force'] as const;
  return runOnHost(options, names, async (host) => {
    const { location, keep, snapshotFrom, uploadInterval } = options;
    checkArchiveOptions(options);
    const machine = await openMachine(host, { lock: true });
    await checkBackup(machine, location);
    const { release, bundle } = machine.state;
    const [node, script] = getCommand(release, 'undermoon');
    const flags = options.force === true ? ['--force'] : [];
    const kept = chooseVariables(machine, options);
    // In the service's environment, so that what succeeds here also works there.
    await host.step(`create the archive ${location}`, () =>
      host.system.run(node, [script, 'backup', 'init', bundle.cluster, location, ...flags], kept),
    );
    const stored = { ...kept, ...(await copyCaBundle(host, kept['AWS_CA_BUNDLE'])) };
    await removeService(machine, 'standby');
    const backup = { location, keep, snapshotFrom, uploadInterval, env: stored };
    await machine.configure({ backup, standby: undefined });
    await host.systemctl('enable', 'undermoon-backup');
    await host.systemctl('restart', 'undermoon-backup');
    await host.unlock();
    const startedAt = host.system.now();
    const findProblem = async (): Promise<string | null> => {
      const { clusters } = await getStatus(machine.admin);
      const report = clusters.find(({ name }) => name === bundle.cluster)?.backup?.report;
      if ((report?.newestTime ?? 0) > startedAt) return null;
      return report?.error ?? '"journalctl -u undermoon-backup" shows the progress';
    };
    await host.retry('wait for a restorable point', findProblem, LONG_WAIT_MS);
  });
}

/**
 * Runs `undermoon standby run` as a service, in place of this machine's backup service, and waits until the standby can
 * be promoted. The machine's key file must have the archive's key. The service itself never discards writes.
 * @throws MachineError REFUSED if the cluster is a primary, or FAILED if the archive cannot be read, servers are
 * missing, or the cluster would lose writes
 */
export function installStandbyService(options: StandbyServiceOptions): Promise<void> {
  return runOnHost(options, ['location', 'env', 'discard'], async (host) => {
    const { location, discard = false } = options;
    checkArchiveOptions(options);
    const machine = await openMachine(host, { lock: true });
    const { release, bundle } = machine.state;
    const { cluster } = bundle;
    const meta = await machine.withBroker((broker) => broker.cluster(cluster));
    if (meta !== null && meta.config.role === undefined)
      refuse(
        `cluster ${cluster} is a primary. If it is new and empty, run "undermoon cluster delete ${cluster}". For a failback, run "undermoon standby demote ${cluster}"`,
      );
    const [node, script] = getCommand(release, 'undermoon');
    const kept = chooseVariables(machine, options);
    // The standby of another archive would keep its lease.
    if (discard) await removeService(machine, 'standby');
    const flags = ['--prepare-only', ...STANDBY_TLS_FLAGS, ...(discard ? ['--discard'] : [])];
    await host.step(`make the cluster a standby of ${location}`, () =>
      host.system.run(node, [script, 'standby', 'run', cluster, location, ...flags], kept),
    );
    const env = { ...kept, ...(await copyCaBundle(host, kept['AWS_CA_BUNDLE'])) };
    await removeService(machine, 'backup');
    await machine.configure({ backup: undefined, standby: { location, env } });
    await host.systemctl('enable', 'undermoon-standby');
    await host.systemctl('restart', 'undermoon-standby');
    await host.unlock();
    const findProblem = async (): Promise<string | null> => {
      const { roles } = await machine.withBroker((broker) => broker.call('clusterRoles'));
      const status = roles.find((each) => each.cluster === cluster);
      const isOwn = status?.isRunning === true && status.location === location;
      if (isOwn && status.report?.phase === 'following') return null;
      return status?.report?.error ?? '"journalctl -u undermoon-standby" shows the progress';
    };
    await host.retry('wait until the standby can be promoted', findProblem, LONG_WAIT_MS);
  });
}

function checkArchiveOptions({ location, env = {} }: StandbyService): void {
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  const areValid = variables.every((each) => /^AWS_\w+=[^'\n]*$/.test(each));
  if (areValid && /^(?:\/|s3:\/\/)/.test(location)) return;
  throw new MachineError(
    'INVALID_OPTION',
    'expected an absolute directory or s3://bucket/prefix, and AWS_* variables without quotes',
  );
}

/** Without new variables, those of the current service stay. */
function chooseVariables(
  { state }: Machine,
  { env = {} }: StandbyService,
): Readonly<Record<string, string>> {
  return Object.keys(env).length > 0 ? env : ((state.backup ?? state.standby)?.env ?? {});
}

/** A cluster is either backed up or a standby, so the other service could only fail. */
async function removeService({ host, state }: Machine, name: 'backup' | 'standby'): Promise<void> {
  const path = `${PATHS.units}/undermoon-${name}.service`;
  if (state[name] === undefined || !host.exists(path)) return;
  await host.systemctl('disable', '--now', `undermoon-${name}`);
  await host.step(`delete ${path}`, () => host.delete(path));
}

/** The service's sandbox hides home and temporary directories. Returns the variable that names the copy. */
async function copyCaBundle(host: Host, file: string | undefined): Promise<BackupService['env']> {
  if (!file) return {};
  const source = resolve(file);
  if (!host.exists(source)) refuse(`AWS_CA_BUNDLE names ${source}, which does not exist`);
  const text = readTextFile(host.locate(source));
  await host.write('the certificate authorities of S3', [{ path: PATHS.backupCa, text }]);
  return { AWS_CA_BUNDLE: PATHS.backupCa };
}

async function checkBackup({ host, admin, state }: Machine, location: string): Promise<void> {
  if (state.joining !== undefined)
    refuse('this machine has not finished joining. Run "undermoon join"');
  const { proxies } = (await getStatus(admin)).snapshot;
  const down = proxies
    .flatMap(({ cluster, nodes }) => (cluster === state.bundle.cluster ? nodes : []))
    .find((node) => node.slotCount > 0 && isUnresponsive(node));
  if (down !== undefined)
    refuse(
      `a backup needs every shard, but the master ${down.address} does not respond. Follow the advice of "undermoon status" first`,
    );
  if (!location.startsWith('/')) return;
  let existing = location;
  while (!host.exists(existing)) existing = dirname(existing);
  if (await host.system.isNetworkMount(existing)) return;
  const text = `${location} is on this machine's own disk, so the backup is lost with the machine. To switch to S3 or a network mount, run "undermoon machine backup <location> --force"`;
  host.report({ type: 'warning', text });
}
