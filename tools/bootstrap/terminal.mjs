import { closeSync, openSync, writeSync } from 'node:fs';

/**
 * Writes a line to the user's terminal, past npm, which hides the output of a dependency's scripts.
 * @param {string} text
 * @returns {boolean} False if the process has no terminal.
 */
export function writeToTerminal(text) {
  try {
    const terminal = openSync('/dev/tty', 'w');
    // The carriage return overwrites npm's spinner.
    writeSync(terminal, `\r${text}\n`);
    closeSync(terminal);
    return true;
  } catch {
    return false;
  }
}
