import path from 'node:path';
import { deriveRedisSettings, formatRedisConfig, REDIS_WRAPPER } from '@undermoon/cluster-meta';

import * as machine from '@undermoon/machine';
import { MachineError, PATHS, type MachineOptions } from '@undermoon/machine';
import { runRebootStep } from '@undermoon/machine/internal';
import { formatTime, parseSize } from '@undermoon/runtime';
import { EXIT_CODES } from '@undermoon/settings/cli';

import type { Invocation } from '../command-line.ts';
import { readClusterName } from '../commands/broker-call.ts';
import { requireConfirmation } from '../commands/confirm.ts';
import { readSnapshotSource } from '../commands/snapshot-source.ts';
import { CommandError } from '../errors.ts';
import { formatWarning, printText, toPrintable } from '../output/print.ts';
import { readSecretsFromStdin } from '../commands/read-password.ts';
import { readDuration, readUploadInterval } from '../time-flags.ts';
import { delegateUpgrade } from './delegate-upgrade.ts';
import {
  formatJoinResult,
  formatMachineList,
  formatSummary,
  formatTokenCommand,
} from './format.ts';

const REMOVED_ADVICE = `It still has data and every credential of the cluster. Run "undermoon machine reset" there.
If you cannot, or if its disk may be read by others, block it in the firewall and run "undermoon machine rotate" on a remaining machine.`;

/** Returns the text to print, unless it was a dry run, or the exit code of a command that has printed its own. */
type Action = (invocation: Invocation, options: MachineOptions) => Promise<string | number>;

export async function runAction(action: Action, invocation: Invocation): Promise<number> {
  // Other users can read command lines, and this one may contain a token.
  process.title = 'undermoon';
  const dryRun = invocation.has('dry-run');
  // The plan is the result of a dry run.
  const stream = dryRun ? process.stdout : process.stderr;
  const onProgress = (event: machine.MachineEvent): void => {
    if (!dryRun && event.type === 'step' && !/^(?:check|wait) /.test(event.text))
      invocation.onChange?.();
    stream.write(`${toPrintable(formatEvent(event))}\n`);
  };
  try {
    const result = await action(invocation, { dryRun, onProgress });
    if (typeof result === 'number') return result;
    printText(dryRun ? 'dry run: nothing was changed' : result);
    return 0;
  } catch (error) {
    if (!(error instanceof MachineError)) throw error;
    if (error.code === 'UNFINISHED') {
      printText(error.message);
      return EXIT_CODES.partial;
    }
    throw new CommandError(error.code === 'INVALID_OPTION' ? 'USAGE' : 'FAILED', error.message);
  }
}

/** Prints what the user has to do to finish a change, and returns the exit code. */
function printUnfinished({ dryRun }: MachineOptions, text: string): string | number {
  if (dryRun === true) return text;
  printText(text);
  return EXIT_CODES.partial;
}

export const init: Action = async (invocation, options) => {
  const maxmemory = invocation.text('maxmemory');
  const durability = invocation.text('durability') ?? undefined;
  await machine.initMachine({
    ...options,
    ...readPrograms(invocation),
    ...readSize(invocation),
    cluster: readClusterName(invocation),
    replicas: readCount(invocation, 'replicas'),
    durability,
    dnsNames: invocation.text('dns-names')?.split(','),
    sharding: invocation.has('no-sharding') ? false : undefined,
    address: invocation.text('address') ?? undefined,
    maxMemoryBytes: maxmemory === null ? undefined : (parseSize(maxmemory) ?? NaN),
  });
  if (options.dryRun === true) return '';
  const invitation = await machine.inviteMachine(options);
  const result = await machine.listMachines({ waitsForBroker: true });
  const note =
    durability === 'replicated_strict' && result.cluster?.replicas === 0
      ? '\n\nUntil the next machine joins, writes are acknowledged without a replica. Then replicated_strict takes effect.'
      : '';
  return `${formatJoinResult(result)}${note}\n\n${formatInvitation(invitation)}`;
};

export const join: Action = async (invocation, options) => {
  const token = await readToken(invocation);
  const address = invocation.text('address') ?? undefined;
  await machine.joinMachine({
    ...options,
    ...readPrograms(invocation),
    ...readSize(invocation),
    token,
    address,
    skipCheck: invocation.has('skip-check'),
  });
  if (options.dryRun === true) return '';
  return formatJoinResult(await machine.listMachines({ waitsForBroker: true }));
};

export const invite: Action = async (invocation) => {
  const invitation = await machine.inviteMachine({ ttlMs: readDuration(invocation, 'ttl') });
  return invocation.has('json') ? JSON.stringify(invitation) : formatInvitation(invitation);
};

export const list: Action = async (invocation) => {
  const result = await machine.listMachines();
  return invocation.has('json') ? JSON.stringify(result) : formatMachineList(result);
};

export const dns: Action = async (invocation, options) => {
  const dnsNames = invocation.args[0]?.split(',');
  const clears = invocation.has('clear');
  if (clears && dnsNames) throw new CommandError('USAGE', 'give either names or --clear');
  if (clears || dnsNames) await machine.setDnsNames({ ...options, dnsNames: dnsNames ?? [] });
  return (await machine.listMachines()).dnsNames.join('\n') || 'The cluster has no DNS names.';
};

export const upgrade: Action = async (invocation, options) => {
  const [archive] = invocation.args;
  if (archive !== undefined) {
    return machine.withArchive({ ...options, archive }, (command) =>
      delegateUpgrade(command, invocation),
    );
  }
  const confirm = askToContinue(invocation);
  await machine.upgradeMachine({ ...options, ...readPrograms(invocation), confirm });
  return 'This machine runs the installed versions. "undermoon machine list" shows the others.';
};

function readArchive(invocation: Invocation): machine.StandbyService {
  const [given = ''] = invocation.args;
  const variables = Object.entries(invocation.env).filter(([name]) => name.startsWith('AWS_'));
  return {
    location: given.includes('://') ? given : path.resolve(given),
    env: Object.fromEntries(variables.map(([name, value = '']) => [name, value])),
  };
}

export const standby: Action = async (invocation, options) => {
  const archive = readArchive(invocation);
  await machine.installStandbyService({
    ...options,
    ...archive,
    discard: invocation.has('discard'),
  });
  return `The service undermoon-standby follows ${archive.location}. "undermoon status" shows its lag.`;
};

export const backup: Action = async (invocation, options) => {
  const { location, env } = readArchive(invocation);
  // The service would otherwise be the first to reject them.
  readDuration(invocation, 'keep', '1h');
  readUploadInterval(invocation);
  const keep = invocation.text('keep') ?? undefined;
  await machine.installBackupService({
    ...options,
    location,
    keep,
    snapshotFrom: readSnapshotSource(invocation),
    uploadInterval: invocation.text('upload-interval') ?? undefined,
    env,
    force: invocation.has('force'),
  });
  return `The service undermoon-backup is backing up to ${location}.
Copy ${PATHS.backupKey} to a safe place outside the cluster. Nothing can be restored without it.`;
};

export const remove: Action = async (invocation, options) => {
  const [address = ''] = invocation.args;
  const confirm = (...warnings: string[]): Promise<void> =>
    requireConfirmation(invocation, [...warnings, `Remove machine ${address}?`].join(' '));
  if (!(await machine.removeMachine({ ...options, address, confirm }))) {
    const text = `Machine ${address} has left the control plane, but the others have no room for its servers.
The next machine that joins takes them over and completes the removal: run "undermoon machine invite".
To do without one, reduce the shards or replicas with "undermoon cluster scale", and repeat this command.
If it comes back before that, "undermoon join" there makes it a full member again.

It still has every credential of the cluster. If others may read its disk, block it in the firewall now, and run "undermoon machine rotate" once the removal is complete.`;
    return printUnfinished(options, text);
  }
  // The machine may have run the leading broker.
  const summary = formatSummary(await machine.listMachines({ waitsForBroker: true }));
  return `Machine ${address} was removed. ${summary}

${REMOVED_ADVICE}`;
};

export const readdress: Action = async (invocation, options) => {
  const address = invocation.text('address') ?? undefined;
  await machine.readdressMachine({ ...options, address, skipCheck: invocation.has('skip-check') });
  if (options.dryRun === true) return '';
  return formatJoinResult(await machine.listMachines({ waitsForBroker: true }));
};

export const reset: Action = async (invocation, options) => {
  const question = 'Delete the Redis data, the credentials and the backup key on this machine?';
  const confirm = (): Promise<void> => requireConfirmation(invocation, question);
  await machine.resetMachine({ ...options, force: invocation.has('force'), confirm });
  return 'This machine was reset.';
};

export const rotate: Action = async (invocation, options) => {
  if (invocation.has('service') && options.dryRun !== true) {
    await machine.runRotation(options);
    return 'This machine has finished the rotation.';
  }
  const { token, pending } = await machine.rotateMachine({
    ...options,
    token: await readToken(invocation),
    confirm: askToContinue(invocation),
  });
  if (pending.length > 0) {
    const text = `\nThe rotation starts once you have run this on ${pending.join(', ')}:\n\n  ${formatTokenCommand('machine rotate', token)}`;
    return printUnfinished(options, text);
  }
  return `
Both CAs, the internal passwords and the bootstrap token were replaced. To finish:

  1. Give the new ${PATHS.ca} to your applications. The old one keeps working, but whoever has its key can pose as the cluster.
  2. Change the client password, which is the same as before: see "undermoon user set --help".
  3. Look for entries that you do not know in "undermoon token list" and "undermoon user list <cluster>".`;
};

export const recover: Action = async (invocation, options) => {
  const question =
    'Are the other control machines lost for good, or is their etcd disabled? If they return, there will be two control planes. Recover?';
  const confirm = (): Promise<void> => requireConfirmation(invocation, question);
  const unreachable = await machine.recoverMachine({ ...options, confirm });
  const lost = unreachable.map((address) => address.replace(/:\d+$/, '')).join(', ');
  return `This is now the only control machine. Follow the advice of "undermoon status", and join new machines.
Then run "undermoon machine remove" for each lost one${lost && ` (${lost})`}, unless a new one has its address. Keep the lost ones off the network until they are reset.`;
};

export const sync: Action = async (_invocation, options) => {
  await machine.syncMachine(options);
  return 'The certificates are up to date.';
};

export const hook: Action = async (invocation, options) => {
  const [step = ''] = invocation.args;
  await runRebootStep({ ...options, step, graceMs: readDuration(invocation, 'grace') });
  return `The step ${step} is complete.`;
};

export const wrapper: Action = () => Promise.resolve(REDIS_WRAPPER.trimEnd());

export const settings: Action = () => Promise.resolve(formatRedisConfig(deriveRedisSettings()));

function askToContinue(invocation: Invocation): (...warnings: string[]) => Promise<void> {
  return (...warnings) => requireConfirmation(invocation, [...warnings, 'Continue?'].join(' '));
}

/** The path is absolute, because in a directory such as /tmp, the pattern could match another user's program. */
function formatInvitation({ name, token, expiresAt }: machine.Invitation): string {
  return `Run this as root on each new machine, with the archive unpacked in your home directory. The token (${name}) is secret, and valid until ${formatTime(expiresAt * 1000, 'seconds')}:\n\n  ~/undermoon-*/bin/${formatTokenCommand('join', token)}`;
}

function formatEvent(event: machine.MachineEvent): string {
  if (event.type === 'step') return `- ${event.text}`;
  if (event.type === 'waiting') return `  waiting: ${event.text}`;
  if (event.type === 'warning') return formatWarning({ message: event.text });
  if (event.text === null) return `  ${event.path} (secret)`;
  return `  ${event.path}\n${event.text.trimEnd().replaceAll(/^/gm, '    | ')}`;
}

function readPrograms(invocation: Invocation): machine.ProgramOptions {
  return {
    engine: invocation.text('engine') ?? undefined,
    etcd: invocation.text('etcd') ?? undefined,
  };
}

function readSize(invocation: Invocation): machine.SizeOptions {
  return { servers: readCount(invocation, 'servers'), threads: readCount(invocation, 'threads') };
}

/** Returns `NaN` for a malformed number. */
function readCount(invocation: Invocation, flag: string): number | undefined {
  const text = invocation.text(flag);
  return text === null ? undefined : Number(/^\d+$/.exec(text)?.[0]);
}

async function readToken({ args: [token] }: Invocation): Promise<string | undefined> {
  return token === '-' ? (await readSecretsFromStdin())[0] : token;
}
