// Real container engines on a machine that runs none. See lab.sh.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, openSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { until } from '@undermoon/testkit';
import { IMAGE_ARCHIVE, saveImages, TOOLS } from './images.ts';

const PROGRAMS = ['podman', 'dockerd', 'containerd', 'runc', 'nft', 'ip', 'nsenter'];
const START_MS = 120_000;

/** The lab's scratch directory, or `undefined` outside a lab. */
export const LAB_DIRECTORY: string | undefined = process.env['CONTAINER_LAB'];

/** Returns the reason why this machine cannot run a lab, or `null` if it can. */
export function findContainerBlocker(): string | null {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'it requires root on Linux';
  if (!existsSync('/sys/fs/cgroup/memory')) return 'it requires cgroup v1';
  const missing = [
    ...PROGRAMS.filter((name) => spawnSync('which', [name]).status !== 0),
    ...['kubernetes', 'compose'].filter((name) => !existsSync(path.join(TOOLS, name))),
  ];
  return missing.length === 0 ? null : `these programs are missing: ${missing.join(', ')}`;
}

/**
 * Builds the images, runs this program again inside a lab, and returns its exit code.
 * @param previous The checkout of another release, whose image the lab needs too.
 */
export async function rerunInLab(previous?: string): Promise<number> {
  const env = { ...process.env, UNDERMOON_IMAGE: saveImages(previous) };
  const args = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const child = spawn(path.join(import.meta.dirname, 'lab.sh'), args, { env, stdio: 'inherit' });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill());
  await once(child, 'exit');
  return child.exitCode ?? 1;
}

/** Starts a Docker engine with Compose and all images. It runs until the lab ends. */
export async function startDocker(directory: string): Promise<void> {
  // The caller's own engine must stay untouched.
  for (const name of ['DOCKER_HOST', 'DOCKER_CONTEXT']) delete process.env[name];
  process.env['DOCKER_CONFIG'] = directory;
  const plugins = path.join(directory, 'cli-plugins');
  mkdirSync(plugins);
  symlinkSync(path.join(TOOLS, 'compose/bin/docker-compose'), path.join(plugins, 'docker-compose'));
  const log = openSync(path.join(directory, 'dockerd.log'), 'w');
  const args = ['--data-root', path.join(directory, 'docker'), '--dns', '127.0.0.1'];
  spawn('dockerd', args, { stdio: ['ignore', log, log] }).unref();
  const isUp = (): boolean => spawnSync('docker', ['info']).status === 0;
  await until('Docker responds', isUp, { timeoutMs: START_MS, intervalMs: 500 });
  execFileSync('docker', ['load', '--quiet', '--input', IMAGE_ARCHIVE]);
}
