// Changes the binding of a dedicated connection in place, which keeps its watched and tracked keys.
//
// Invariant: no later command is written until the server has confirmed every step. If one fails, the connection
// closes.
import { type Binding, buildBindCommand, type Mirror } from '../protocol/binding.ts';
import { decodeValue } from '../protocol/decode-value.ts';
import type { BackendConnection } from './backend-connection.ts';
import type { BackendCredentials } from './backend-handshake.ts';
import {
  checkBind,
  checkSelect,
  createMirror,
  getServerDatabase,
  type Steps,
} from './bind-steps.ts';
import { logIn } from './log-in.ts';
import { sendOnce } from './reply-text.ts';

/** Returns to the default user of a server without a password, which accepts any. */
const NO_LOGIN: BackendCredentials = { username: null, password: '' };
const LOST = 'connection lost';

/** Receives the error text, or `null` on success. */
type Done = (error: string | null) => void;

/**
 * Sends the commands that switch a connection to the database and user of `to`. See `protocol/binding.ts`.
 * @param getControl Returns another connection to the same server, on which to create a mirror.
 */
export function rebind(
  connection: BackendConnection,
  to: Binding,
  getControl: () => BackendConnection,
): void {
  const { binding: from, options } = connection;
  // Set the binding even on a closed connection, because callers read it to decide how a script is confined.
  connection.binding = to;
  if (from === to || connection.state === 'closed') return;
  // Each helper is one confirmed step. `explain` adds the likely cause to the server's error.
  const send = (args: readonly string[], explain: typeof checkBind): void =>
    confirm(connection, (done) =>
      sendOnce(connection, args, (text) => done(explain(toError(text)))),
    );
  const logInAs = (login: BackendCredentials, onDone?: Done): void =>
    confirm(connection, (done) => logIn(connection, login, (text) => done(toError(text))), onDone);
  if (options.kind.isProxy) return send(buildBindCommand(to), checkBind);
  const { mirror } = to;
  const database = getServerDatabase(options, to.database);
  const selects = to.database !== from.database;
  // Return to the proxy's own user if that is the goal, or for SELECT, which a mirror may not be allowed to run.
  if (from.mirror !== null && (mirror === null || selects))
    logInAs(options.logins()[0] ?? NO_LOGIN);
  if (selects) send(['SELECT', String(database)], (error) => checkSelect(error, database));
  if (mirror === null) return;
  const control = getControl();
  if (!control.createdMirrors.has(mirror))
    confirm(connection, (done) => create(control, mirror, database, done));
  const login = { username: mirror.name, password: mirror.password };
  logInAs(login, (error) => {
    // Commands other than scripts use only a confirmed mirror. After a failure, the next attempt creates it again.
    mirror.isConfirmed = error === null;
    if (error !== null) control.createdMirrors.delete(mirror);
  });
}

/**
 * Starts a step, and holds back all commands that are sent after it until it has succeeded.
 * @param start Returns `false` if it could not send anything. It must not call `done` synchronously.
 */
function confirm(
  connection: BackendConnection,
  start: (done: Done) => boolean,
  onDone?: Done,
): void {
  const done: Done = (error) => {
    onDone?.(error);
    if (error === null) return release();
    // The connection may be in the middle of delivering replies.
    queueMicrotask(() => {
      if (connection.state === 'closed') return;
      // `rejection` supplies the error for the held commands, and `onLost` removes the connection from its pool.
      connection.rejection = error;
      connection.onLost?.();
      connection.destroy();
    });
  };
  const isStarted = start(done);
  const release = connection.holdLaterCommands();
  if (!isStarted) done(LOST);
}

/** Creates a mirror over the control connection. Returns `false` if nothing could be sent. */
function create(control: BackendConnection, mirror: Mirror, database: number, done: Done): boolean {
  // The set belongs to the socket, so it does not outlive a restart of the server.
  const { createdMirrors } = control;
  return runSteps(control, createMirror(control.options, mirror, database), [], (error) => {
    if (error === null) createdMirrors.add(mirror);
    done(error);
  });
}

/**
 * Resumes `steps` with the replies in `texts`, sends the commands that it yields, and repeats that until it ends.
 * @returns `false` if the commands could not be sent.
 */
function runSteps(
  connection: BackendConnection,
  steps: Steps,
  texts: readonly string[],
  done: Done,
): boolean {
  const step = steps.next(
    texts.map((text) => decodeValue(Buffer.from(`${text}\r\n`, 'latin1')) ?? { type: 'null' }),
  );
  if (step.done === true) {
    done(step.value);
    return true;
  }
  const replies: (string | null)[] = [];
  const onReply = (text: string | null): void => {
    if (replies.push(text) < step.value.length) return;
    const received = replies.filter((reply) => reply !== null);
    if (received.length < replies.length || !runSteps(connection, steps, received, done))
      done(LOST);
  };
  return step.value.every((args) => sendOnce(connection, args, onReply));
}

/** Converts a raw reply, which is `null` if it was lost, to an error text, or to `null` for OK. */
function toError(text: string | null): string | null {
  return text === '+OK' ? null : (text?.slice(1) ?? LOST);
}
