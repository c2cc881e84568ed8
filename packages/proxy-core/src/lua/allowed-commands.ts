import { compileUser } from '@undermoon/acl';

const NO_BYTES = new Uint8Array(0);
/** A parsed command without arguments, so that the ACL check finds no keys or channels. */
const NAME_ONLY = { argc: 1, argStart: new Int32Array(2), argEnd: new Int32Array(2) };

/** Returns a function that checks whether ACL rules allow a command by its name, whatever its keys and channels. */
export function compileNameCheck(rules: string): (id: number) => boolean {
  const acl = compileUser(`~* &* ${rules}`.trimEnd());
  return (id) => acl.check(id, NO_BYTES, NAME_ONLY) === null;
}
