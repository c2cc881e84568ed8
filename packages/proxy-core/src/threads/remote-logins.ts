// `authenticate` is a function, so it stays on the main thread. Other event loops send their logins there.
import type { MessagePort } from 'node:worker_threads';
import type { Credentials, LoginResult, LoginVerifier } from '../session/authenticator.ts';
import { type ClientSnapshot, snapshotClient } from '../serving/loop-observer.ts';

// A client has at most one login in flight, so its id identifies the login.
type ToMain =
  | {
      readonly kind: 'verify';
      readonly login: Credentials;
      readonly client: ClientSnapshot;
    }
  | { readonly kind: 'abort'; readonly id: number };

type ToWorker =
  | { readonly kind: 'result'; readonly id: number; readonly result: LoginResult }
  | { readonly kind: 'close'; readonly id: number };

/** Verifies the logins of a worker thread until its port closes. */
export function serveLogins(port: MessagePort, verifier: LoginVerifier): void {
  // The function that cancels each running verification, by client id.
  const aborts = new Map<number, () => void>();
  const send = (message: ToWorker): void => port.postMessage(message);
  port.on('message', (message: ToMain) => {
    if (message.kind === 'abort') {
      aborts.get(message.id)?.();
      aborts.delete(message.id);
      return;
    }
    const { id } = message.client;
    const client = { ...message.client, close: () => send({ kind: 'close', id }) };
    const abort = verifier.verify(message.login, client, (result) => {
      aborts.delete(id);
      send({ kind: 'result', id, result });
    });
    aborts.set(id, abort);
  });
  port.on('close', () => {
    for (const abort of aborts.values()) abort();
  });
}

/**
 * Creates the verifier of a worker thread.
 * @param closeClient Called when the application closes a client of this thread.
 */
export function createRemoteVerifier(
  port: MessagePort,
  closeClient: (id: number) => void,
): LoginVerifier {
  const callbacks = new Map<number, (result: LoginResult) => void>();
  const send = (message: ToMain): void => port.postMessage(message);
  port.on('message', (message: ToWorker) => {
    if (message.kind === 'close') {
      closeClient(message.id);
      return;
    }
    const callback = callbacks.get(message.id);
    callbacks.delete(message.id);
    callback?.(message.result);
  });
  return {
    verify(login, client, callback) {
      const { id } = client;
      callbacks.set(id, callback);
      send({ kind: 'verify', login, client: snapshotClient(client) });
      return () => {
        callbacks.delete(id);
        send({ kind: 'abort', id });
      };
    },
  };
}
