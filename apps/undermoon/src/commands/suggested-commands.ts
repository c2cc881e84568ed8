// A suggested command must reach the same broker and archive as the command that prints it.
import { quoteForShell } from '@undermoon/runtime';

import { getOwnCommand, type Flag, type Invocation } from '../command-line.ts';
import { BROKER_FLAGS, JSON_FLAG } from './broker-target.ts';

const CONNECTION_FLAGS = BROKER_FLAGS.filter((flag) => flag !== JSON_FLAG);

/** A command in a fix, except for those that take no broker. */
const QUOTED_COMMAND = /"(undermoon (?!(?:up|local|machine)\b)[^"]+)"/g;

/** A command in an error that changes the role of this site. */
const STANDBY_COMMAND = /"(undermoon standby [^"]+)"(?! at the (?:primary|other site))/g;

/** Repeats those of some flags that a command was given. Variables need no repeating. */
export function repeatFlags(
  invocation: Invocation,
  flags: readonly Pick<Flag, 'name' | 'value'>[] = CONNECTION_FLAGS,
): string[] {
  return flags
    .filter(({ name }) => invocation.has(name))
    .flatMap(({ name, value }) => [`--${name}`, ...(value ? [invocation.text(name) ?? ''] : [])]);
}

/** Formats an indented command to paste. A placeholder such as `<location>` is not quoted. */
export function formatCommand(invocation: Invocation, args: readonly string[]): string {
  const words = args.map((word) => (/^<[a-z-]+>$/.test(word) ? word : quoteForShell(word)));
  return `  ${getOwnCommand(invocation)} ${words.join(' ')}`;
}

/** Adds the connection flags of a command to the commands in the fixes of some problems. */
export function addConnectionFlags<Problem extends { readonly fix: string }>(
  invocation: Invocation,
  problems: readonly Problem[],
): Problem[] {
  return problems.map((each) => ({ ...each, fix: complete(invocation, each.fix, QUOTED_COMMAND) }));
}

/** Adds the connection flags of a command to the standby commands in its error, which could otherwise act on the other site. */
export function completeStandbyCommands(invocation: Invocation, message: string): string {
  return complete(invocation, message, STANDBY_COMMAND);
}

function complete(invocation: Invocation, text: string, commands: RegExp): string {
  const flags = repeatFlags(invocation).map(quoteForShell);
  return text.replaceAll(commands, (_, command: string) => `"${[command, ...flags].join(' ')}"`);
}
