import path from 'node:path';
import { formatBytes } from '@undermoon/runtime';
import type { Engine } from '@undermoon/runtime/node';

import { MachineError } from './errors.ts';
import { findReleaseProblem, type Release } from './find-release.ts';
import type { Host, MachineOptions } from './host.ts';
import { listDataDirectories, listRedisPorts, PATHS, PORTS } from './layout.ts';
import type { Resources, Size } from './sizing.ts';
import type { Programs } from './state.ts';
import { getSearchPath } from './system.ts';

const CLOCK_OFFSET_MS_MAX = 30_000;

/** Options of the operations that choose the programs which a machine runs. */
export interface ProgramOptions extends MachineOptions {
  /** Directory of an unpacked release archive. Default: the one whose Node.js runs this process. */
  readonly release?: string | undefined;
  /** Path of the Redis or Valkey server. Default: the one in use, or else the first in `PATH`. */
  readonly engine?: string | undefined;
  /** Path of etcd. Default: the one in use, or else the first in `PATH`. */
  readonly etcd?: string | undefined;
}

/**
 * Finds the programs, and throws REQUIREMENTS if one is unusable or there are other problems.
 * @param otherProblems Reported in the same error, so that everything can be fixed in one go.
 */
export async function requirePrograms(
  host: Host,
  options: Pick<ProgramOptions, 'release' | 'engine' | 'etcd'>,
  otherProblems: readonly string[] = [],
  clusterEngine?: string,
): Promise<{ programs: Programs; release: Release }> {
  const problems: string[] = [];
  if (!host.system.isRoot()) problems.push('the command must run as root. Repeat it with sudo');
  if (!host.exists('/run/systemd/system')) {
    problems.push(
      'systemd is not running. Set the services up manually, or try a cluster with "undermoon up"',
    );
  }
  const release = host.system.findRelease(options.release);
  const releaseProblem =
    release === null
      ? `the services need the release archive, which includes Node.js. Unpack undermoon-<version>-linux-${process.arch}.tar.gz, and repeat the command with its bin/undermoon`
      : findReleaseProblem(release);
  if (releaseProblem !== null) problems.push(releaseProblem);
  const engine = await host.system.findEngine(options.engine);
  const candidates =
    options.etcd === undefined
      ? getSearchPath()
          .split(':')
          .map((each) => `${each}/etcd`)
      : [options.etcd];
  const etcd = path.resolve(
    candidates.find((file) => host.exists(file)) ?? options.etcd ?? '/usr/bin/etcd',
  );
  problems.push(
    ...checkEngine(host, engine, clusterEngine),
    ...checkEtcd(host, etcd),
    ...otherProblems,
  );
  if (problems.length > 0 || release === null || engine === null) throwRequirements(problems);
  return { programs: { release: release.directory, engine, etcd }, release };
}

export function throwRequirements(problems: readonly string[]): never {
  const list = problems.map((problem) => `\n  * ${problem}`).join('');
  throw new MachineError(
    'REQUIREMENTS',
    `this machine is not ready, so nothing was changed:${list}`,
  );
}

function checkEngine(
  host: Host,
  engine: Engine | null,
  clusterEngine: string | undefined,
): string[] {
  const fix = 'Run "apt install redis-tools" or "dnf install valkey", or pass --engine <path>';
  if (engine === null) return [`no Redis or Valkey server was found. ${fix}`];
  const { file, version, argv0 } = engine;
  // It exits before it listens, for lack of a certificate.
  const output = host.system.runAsService(file, ['--port', '0', '--tls-port', '1'], argv0);
  if (output === null) return [describeInaccessible(file)];
  if (/ [0-6]\./.test(version))
    return [`${file} is ${version}, but version 7 or later is required. ${fix}`];
  if (!output.includes('tls-cert-file')) return [`${file} was built without TLS. ${fix}`];
  const release = clusterEngine?.replace(/\.\d+$/, '');
  if (release === undefined || version.startsWith(`${release}.`)) return [];
  return [
    `${file} is ${version}, but the cluster runs ${release}. Install that release, or pass --engine <path>`,
  ];
}

function checkEtcd(host: Host, file: string): string[] {
  const output = host.exists(file) ? host.system.runAsService(file, ['--version']) : '';
  if (output === null) return [describeInaccessible(file)];
  if (/^etcd Version: (?!2\.|3\.[0-3]\.)/m.test(output)) return [];
  return [
    'etcd 3.4 or later was not found. Run "apt install etcd-server && systemctl disable --now etcd" or "dnf install etcd", or pass --etcd <path>',
  ];
}

function describeInaccessible(file: string): string {
  return `an unprivileged service cannot run ${file}. Install it under /usr/local or /opt, readable by everyone`;
}

/** Checks a machine that has no state yet. */
export async function checkNewMachine(
  host: Host,
  wanted: string | undefined,
  {
    servers,
    maxMemoryBytes,
    memoryBytes,
    clockOffsetMs = 0,
  }: Size & Resources & { clockOffsetMs?: number },
): Promise<{ address: string; problems: string[] }> {
  const { address, problems } = await checkAddress(host, wanted, servers);
  const leftovers = [
    ...[PATHS.password, PATHS.backupKey, `${PATHS.units}/undermoon-broker.service`].filter((file) =>
      host.exists(file),
    ),
    ...listDataDirectories(servers).filter(
      (each) => host.system.isRoot() && host.listDirectory(each).length > 0,
    ),
  ];
  if (leftovers.length > 0)
    problems.push(`another installation has left files. Move them away: ${leftovers.join(' ')}`);
  if (servers * maxMemoryBytes > memoryBytes) {
    problems.push(
      `${servers} Redis servers of ${formatBytes(maxMemoryBytes)} do not fit into ${formatBytes(memoryBytes)} of memory. Add memory, lower maxmemory, or run fewer servers`,
    );
  }
  if (Math.abs(clockOffsetMs) > CLOCK_OFFSET_MS_MAX) {
    problems.push(
      `the clock differs from the broker's by ${Math.round(clockOffsetMs / 1000)} s. Run "timedatectl set-ntp true" on both machines`,
    );
  }
  return { address, problems };
}

/** Checks that the services can listen at an address. Without `wanted`, the machine must have exactly one. */
export async function checkAddress(
  host: Host,
  wanted: string | undefined,
  servers: number,
): Promise<{ address: string; problems: string[] }> {
  const own = host.system.listAddresses();
  const address = wanted ?? own.join();
  const problems: string[] = [];
  if (own.includes(address)) problems.push(...(await findBusyPorts(host, address, servers)));
  else
    problems.push(
      `--address must be the IPv4 address at which other machines reach this one. It has: ${own.join(', ') || 'none'}`,
    );
  return { address, problems };
}

async function findBusyPorts(
  { system }: Host,
  address: string,
  servers: number,
): Promise<string[]> {
  const problems: string[] = [];
  for (const port of new Set([...Object.values(PORTS), ...listRedisPorts(servers)])) {
    if (await system.isPortFree(address, port)) continue;
    problems.push(
      `port ${port} is in use. Stop the program that "ss -ltnp sport = :${port}" shows`,
    );
  }
  return problems;
}
