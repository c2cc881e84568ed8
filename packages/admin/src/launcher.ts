// Requests to the process of `undermoon up`, which alone can start the hosts of its cluster. It listens on a Unix socket
// that only its user can open. A request is plain text, and the reply is one JSON object.
import { createHash } from 'node:crypto';
import { lstat } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { json } from 'node:stream/consumers';

import { isJsonObject } from '@undermoon/cluster-meta';
import { getErrorCode } from '@undermoon/runtime';

import { throwIfAborted } from './abort.ts';
import { AdminError } from './errors.ts';

/** `add` starts one more host, for the named cluster or that of `up`. `start` starts the processes that have exited. */
export type LauncherRequest = 'add' | `add ${string}` | 'start';

/** The limit of macOS. That of Linux is four bytes higher. */
const SOCKET_PATH_BYTES_MAX = 103;

/** Returns the socket of the `undermoon up` that runs in `directory`, an absolute path. */
export function getLauncherSocket(directory: string): string {
  const socket = path.join(directory, 'up.sock');
  if (Buffer.byteLength(socket) <= SOCKET_PATH_BYTES_MAX) return socket;
  const hash = createHash('sha256').update(directory).digest('hex').slice(0, 16);
  return path.join(tmpdir(), `undermoon-up-${hash}.sock`);
}

/**
 * Sends a request to the `undermoon up` that runs in `directory`, and returns its description of the result.
 * @throws AdminError REFUSED or INTERRUPTED
 */
export async function askLauncher(
  directory: string,
  request: LauncherRequest,
  signal?: AbortSignal,
): Promise<string> {
  const file = getLauncherSocket(directory);
  const send = async (): Promise<unknown> => {
    // In the temporary directory, another user could have taken the name.
    if ((await lstat(file)).uid !== process.getuid?.())
      throw new AdminError(
        'REFUSED',
        `${file} belongs to another user. Run this command as the user of "undermoon up"`,
      );
    return json(connect({ path: file, ...(signal && { signal }) }).end(request));
  };
  const reply = await send().catch((error: unknown) => {
    if (error instanceof AdminError) throw error;
    if (signal) throwIfAborted(signal);
    const reason = getErrorCode(error) || 'it has stopped';
    const message = `cannot reach "undermoon up" in ${directory} (${reason}). It must be running on this machine, as this user`;
    throw new AdminError('REFUSED', message, { cause: error });
  });
  const { message, isDone, code } = isJsonObject(reply) ? reply : {};
  if (typeof message !== 'string')
    throw new AdminError('REFUSED', 'invalid reply from "undermoon up"');
  if (isDone !== true) throw new AdminError(code === 'TIMEOUT' ? code : 'REFUSED', message);
  return message;
}
