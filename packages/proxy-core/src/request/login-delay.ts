// Slows down password guessing. While an address has many failed logins, each of its logins waits before the password
// is checked. Delaying only the failures would not help: a guesser does not have to wait for an error.
import { Buffer } from 'node:buffer';
import { argumentIs, COMMAND_ID, type CommandFrame, resolveCommand } from '@undermoon/commands';
import { CONTROL_USER } from '../auth/principal.ts';
import type { Client, LocalClient } from './proxy-context.ts';

const CONTROL_USER_BYTES = Buffer.from(CONTROL_USER);

/** Sessions whose next login has already waited. */
const waited = new WeakSet<object>();

/** Parks the client and returns `true` if its command is a login that has to wait. It is then dispatched again. */
export function delayLogin(client: Client, frame: CommandFrame, bytes: Buffer): boolean {
  const { session, context } = client;
  if (context.loginThrottle.isEmpty) return false;
  const index = findPasswordIndex(frame, bytes);
  if (index < 0 || waited.has(session)) return false;
  const delayMs = context.loginThrottle.getDelayMs(getHost(client));
  if (delayMs === 0) return false;
  // A guesser on the same host must not delay lease renewals and health checks.
  const password = bytes.subarray(frame.argStart[index], frame.argEnd[index]);
  waited.add(session);
  const { control } = context.options.secrets;
  if (control?.matches(password) === true) return false;
  // A coordinator with a wrong password must get its error in time, or it reports this proxy as down. Guessers gain
  // nothing, because the correct password of this user is never delayed either.
  const user = bytes.subarray(frame.argStart[index - 1], frame.argEnd[index - 1]);
  if (control !== null && user.equals(CONTROL_USER_BYTES)) return false;
  client.park();
  context.clock.after(delayMs, () => {
    client.unpark();
    context.loop.output.flush();
  });
  return true;
}

/** Checks that a login may be attempted now. One that did not wait for its turn, as within a transaction, may not. */
export function takeLoginTurn(client: LocalClient): boolean {
  const { session, context } = client;
  return waited.delete(session) || context.loginThrottle.getDelayMs(getHost(client)) === 0;
}

export function recordFailedLogin(client: LocalClient): void {
  client.context.loginThrottle.recordFailure(getHost(client));
}

function findPasswordIndex(frame: CommandFrame, bytes: Buffer): number {
  const id = resolveCommand(bytes, frame);
  if (id === COMMAND_ID.AUTH) return frame.argc - 1;
  if (id !== COMMAND_ID.HELLO) return -1;
  for (let i = 2; i + 2 < frame.argc; i += 2) if (argumentIs('AUTH', bytes, frame, i)) return i + 2;
  return -1;
}

function getHost({ underlying: { peer } }: LocalClient): string {
  return peer.slice(0, peer.lastIndexOf(':'));
}
