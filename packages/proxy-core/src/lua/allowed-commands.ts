import { compileUser } from '@undermoon/acl';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';

const NO_BYTES = new Uint8Array(0);
const NAME_ONLY = { argc: 1, argStart: new Int32Array(2), argEnd: new Int32Array(2) };

/** Returns a function that checks whether ACL rules allow a command by its name, whatever its keys and channels. */
export function compileNameCheck(rules: string): (command: number | DiscoveredCommand) => boolean {
  const acl = compileUser(`~* &* ${rules}`.trimEnd());
  return (command) =>
    (typeof command === 'number'
      ? acl.check(command, NO_BYTES, NAME_ONLY)
      : acl.checkDiscovered(command, null, NO_BYTES, NAME_ONLY)) === null;
}
