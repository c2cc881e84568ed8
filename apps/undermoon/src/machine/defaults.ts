import { existsSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { parseEnv } from 'node:util';

import { readTextFile } from '@undermoon/runtime/node';

import type { Invocation } from '../command-line.ts';
import { formatWarning } from '../output/print.ts';

/** `PATHS.cli` of `@undermoon/machine`, which other commands should not have to load. Only root can read it. */
const FILE = '/etc/undermoon/cli.conf';

/** Returns the variables that connect a command to the cluster that this machine has joined, and warns if its address is gone. */
export function readMachineDefaults(invocation: Invocation): Invocation['env'] {
  if (process.getuid?.() !== 0 || !existsSync(FILE)) return {};
  const broker = invocation.text('broker') ?? invocation.env['UNDERMOON_BROKER'] ?? '';
  // A command that is meant for the cluster of "undermoon up" must not reach production.
  if (broker === '' && existsSync('.undermoon/run.json')) return {};
  const defaults: Invocation['env'] = { ...parseEnv(readTextFile(FILE)) };
  // The first proxy is this machine's.
  const [address] = defaults['UNDERMOON_STATUS_PROXIES']?.split(':') ?? [];
  if (
    !Object.values(networkInterfaces())
      .flat()
      .some((each) => each?.address === address)
  ) {
    const message = `this machine no longer has the address ${address}`;
    const fix = 'Restore it, or run "undermoon machine readdress". Both keep the data';
    process.stderr.write(`${formatWarning({ message, fix })}\n`);
  }
  return selectDefaults(defaults, invocation.env, broker);
}

/** Returns what to do if no broker can be reached, or `null` unless this machine has joined a cluster. */
export function findMachineAdvice(): string | null {
  if (!existsSync(FILE)) return null;
  return process.getuid?.() === 0
    ? 'To check the cluster of this machine, run "undermoon machine list"'
    : 'To use the cluster of this machine, repeat the command with sudo';
}

/** Leaves out what the user has set in any form, and everything if `broker` names another cluster's. */
export function selectDefaults(
  defaults: Invocation['env'],
  env: Invocation['env'],
  broker: string,
): Invocation['env'] {
  const own = new Set(['', ...(defaults['UNDERMOON_BROKER']?.split(',') ?? [])]);
  if (!broker.split(',').every((url) => own.has(url.replaceAll(/^https:\/\/|\/$/g, '')))) return {};
  const given = new Set(Object.keys(env).map(toSetting));
  return Object.fromEntries(
    Object.entries(defaults).filter(([name]) => !given.has(toSetting(name))),
  );
}

/** A secret and its file are one setting, and so are all AWS variables. */
function toSetting(name: string): string {
  return name.startsWith('AWS_') ? 'AWS' : name.replace(/_FILE$/, '');
}
