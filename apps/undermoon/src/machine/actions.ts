import path from 'node:path';
import { text as readAll } from 'node:stream/consumers';

import * as machine from '@undermoon/machine';
import { MachineError, PATHS, PORTS, type MachineOptions } from '@undermoon/machine';

import type { Invocation } from '../command-line.ts';
import { readClusterName } from '../commands/broker-call.ts';
import { requireConfirmation } from '../commands/confirm.ts';
import { CommandError } from '../errors.ts';
import { printText, toPrintable } from '../output/print.ts';
import { readDuration } from '../time-flags.ts';
import { formatMachineList, formatRisk, formatTime } from './format.ts';

/** Returns the text to print, unless it was a dry run. */
type Action = (invocation: Invocation, options: MachineOptions) => Promise<string>;

export async function runAction(action: Action, invocation: Invocation): Promise<number> {
  // Other users can read command lines, and this one may contain a token.
  process.title = 'undermoon';
  const dryRun = invocation.has('dry-run');
  // The plan is the result of a dry run.
  const stream = dryRun ? process.stdout : process.stderr;
  const onProgress = (event: machine.MachineEvent): void =>
    void stream.write(`${toPrintable(formatEvent(event))}\n`);
  try {
    const result = await action(invocation, { dryRun, onProgress });
    printText(dryRun ? 'dry run: nothing was changed' : result);
    return 0;
  } catch (error) {
    if (!(error instanceof MachineError)) throw error;
    throw new CommandError(error.code === 'INVALID_OPTION' ? 'USAGE' : 'FAILED', error.message);
  }
}

export const init: Action = async (invocation, options) => {
  await machine.initMachine({
    ...options,
    ...readPrograms(invocation),
    cluster: readClusterName(invocation),
    address: invocation.text('address') ?? undefined,
    maxMemoryBytes: parseSize(invocation.text('maxmemory')),
  });
  if (options.dryRun === true) return '';
  const invitation = await machine.inviteMachine(options);
  return `${await describeMachine()}\n\n${formatInvitation(invitation)}`;
};

export const join: Action = async (invocation, options) => {
  const token = await readToken(invocation);
  const address = invocation.text('address') ?? undefined;
  await machine.joinMachine({ ...options, ...readPrograms(invocation), token, address });
  return options.dryRun === true ? '' : describeMachine();
};

export const invite: Action = async (invocation) => {
  const invitation = await machine.inviteMachine({ ttlMs: readDuration(invocation, 'ttl') });
  return invocation.has('json') ? JSON.stringify(invitation) : formatInvitation(invitation);
};

export const list: Action = async (invocation) => {
  const result = await machine.listMachines();
  return invocation.has('json') ? JSON.stringify(result) : formatMachineList(result);
};

export const upgrade: Action = async (invocation, options) => {
  await machine.upgradeMachine({ ...options, ...readPrograms(invocation) });
  return 'This machine runs the installed versions. "undermoon machine list" shows the others.';
};

export const backup: Action = async (invocation, options) => {
  const [given = ''] = invocation.args;
  const location = given.includes('://') ? given : path.resolve(given);
  // The service would otherwise be the first to reject it.
  readDuration(invocation, 'keep', '1h');
  const variables = Object.entries(invocation.env).filter(([name]) => name.startsWith('AWS_'));
  const env = Object.fromEntries(variables.map(([name, value = '']) => [name, value]));
  const keep = invocation.text('keep') ?? undefined;
  await machine.installBackupService({
    ...options,
    location,
    keep,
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
    const fix =
      'Join a machine with "undermoon machine invite", then repeat this command unless it has the same address';
    throw new CommandError(
      'FAILED',
      `no spare can replace the proxy of ${address}, so only its etcd member, if any, is removed. ${fix}`,
    );
  }
  return `Machine ${address} was removed. ${formatRisk(await machine.listMachines())}

It still has data and every credential of the cluster. Run "undermoon machine reset" there.
If you cannot, or if its disk may be read by others, block it in the firewall and run "undermoon machine rotate" on a remaining machine.`;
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
  });
  if (pending.length > 0) {
    return `\nThe rotation starts once you have run this on ${pending.join(', ')}:\n\n  undermoon machine rotate ${token}`;
  }
  return `
Both CAs, the internal passwords and the bootstrap token were replaced. To finish:

  1. Give the new ${PATHS.ca} to your applications. The old one keeps working, but whoever has its key can pose as the cluster.
  2. Change the client password, which is the same as before: see "undermoon user set --help".
  3. Look for entries that you do not know in "undermoon token list" and "undermoon user list <cluster>".`;
};

export const recover: Action = async (invocation, options) => {
  const question =
    'Are the other control machines lost for good? If they return, there will be two control planes. Recover?';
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

async function describeMachine(): Promise<string> {
  const result = await machine.listMachines();
  const { self, machines } = result;
  const cluster = machines.find(({ address }) => address === self)?.cluster ?? null;
  let role = cluster === null ? 'It is a spare' : `It serves the cluster ${cluster}`;
  if (machines.length === 1) role = 'The cluster starts to serve when a second machine joins';
  const internal = [
    PORTS.etcd,
    PORTS.etcdPeer,
    PORTS.coordinatorMetrics,
    PORTS.firstRedis,
    PORTS.secondRedis,
  ];
  return `
Machine ${self} is ready. ${role}.
${formatRisk(result)}

  cluster clients  rediss://${self}:${PORTS.proxy}
  other clients    rediss://${self}:${PORTS.standalone}
  CA               ${PATHS.ca}
  password         ${PATHS.password}
  console          https://${machines.find(({ isControl }) => isControl)?.address}:${PORTS.broker}/ (log in with "undermoon token create <you> --role operate")
  firewall         ${PORTS.proxy} and ${PORTS.standalone} for clients; between machines also ${internal.join(', ')}, ${PORTS.broker} and ${PORTS.proxyControl}`;
}

function formatInvitation({ name, token, expiresAt }: machine.Invitation): string {
  return `Run this as root on each new machine. The token (${name}) is secret, and valid until ${formatTime(expiresAt)}:\n\n  undermoon join ${token}`;
}

function formatEvent(event: machine.MachineEvent): string {
  if (event.type === 'step') return `- ${event.text}`;
  if (event.type === 'waiting') return `  waiting: ${event.text}`;
  if (event.text === null) return `  ${event.path} (secret)`;
  return `  ${event.path}\n${event.text.trimEnd().replaceAll(/^/gm, '    | ')}`;
}

function readPrograms(invocation: Invocation): machine.ProgramOptions {
  return {
    engine: invocation.text('engine') ?? undefined,
    etcd: invocation.text('etcd') ?? undefined,
  };
}

async function readToken({ args: [token] }: Invocation): Promise<string | undefined> {
  return token === '-' ? (await readAll(process.stdin)).trim() : token;
}

/** Returns `NaN` for a malformed size. */
function parseSize(text: string | null): number | undefined {
  if (text === null) return undefined;
  const [, count, unit] = /^(\d+)([mg])b$/.exec(text.toLowerCase()) ?? [];
  return Number(count) * 2 ** (unit === 'g' ? 30 : 20);
}
