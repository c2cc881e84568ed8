import { createInterface } from 'node:readline/promises';

import { usage, type Flag, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';

/** The flag that `requireConfirmation` reads. */
export const YES_FLAG: Flag = { name: 'yes', short: 'y', doc: 'Skip the confirmation prompt' };

/**
 * Prompts for confirmation, unless `--yes` was given.
 * @throws CommandError FAILED if the user declines, or USAGE if stdin is not a terminal
 */
export async function requireConfirmation(invocation: Invocation, question: string): Promise<void> {
  if (invocation.has('yes') || (await confirm(question))) return;
  throw new CommandError('FAILED', 'cancelled; nothing was changed');
}

/**
 * Checks that `confirm` can prompt.
 * @throws CommandError USAGE if stdin is not a terminal
 */
export function requireTerminal(advice = 'Pass --yes'): void {
  if (process.stdin.isTTY) return;
  throw usage(`cannot prompt for confirmation: stdin is not a terminal. ${advice}`);
}

/**
 * Prompts for confirmation. Only "y" and "yes" confirm.
 * @throws CommandError USAGE if stdin is not a terminal
 */
async function confirm(question: string): Promise<boolean> {
  const { stdin, stderr } = process;
  requireTerminal();
  // Prompt on stderr, so that stdout contains only the result.
  const terminal = createInterface({ input: stdin, output: stderr });
  // End of input counts as "no".
  const closed = new Promise<string>((resolve) => terminal.once('close', () => resolve('')));
  try {
    const answer = await Promise.race([terminal.question(`${question} [y/N] `), closed]);
    return /^y(?:es)?$/i.test(answer.trim());
  } finally {
    terminal.close();
  }
}
