import type { Socket } from 'node:net';
import type { TlsContext } from '@undermoon/runtime/node';
import type { FastifyInstance } from 'fastify';
import { endWithError } from './http-errors.ts';

/** Time that a plaintext client gets to read its error. */
const REFUSAL_TIMEOUT_MS = 5000;

/** Makes an HTTP server accept TLS, plaintext or both on its port, as the mode of `tls` says. */
export function acceptTls(app: FastifyInstance, tls: TlsContext): void {
  if (tls.mode === 'disabled') return;
  const { server } = app;
  const httpListeners = server.listeners('connection');
  /** Connections that the HTTP server does not know of, and so cannot close. */
  const pending = new Set<Socket>();
  let isClosing = false;

  const accept = async (socket: Socket): Promise<void> => {
    pending.add(socket);
    socket.once('close', () => pending.delete(socket));
    const accepted = await tls.accept(socket, refusePlaintext);
    if (accepted === null || accepted.destroyed) return;
    pending.delete(socket);
    for (const listener of httpListeners) Reflect.apply(listener, server, [accepted]);
    accepted.resume();
  };
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    if (isClosing) socket.destroy();
    else void accept(socket);
  });
  app.addHook('preClose', async () => {
    isClosing = true;
    for (const socket of pending) socket.destroy();
  });
}

function refusePlaintext(socket: Socket): void {
  const timer = setTimeout(() => socket.destroy(), REFUSAL_TIMEOUT_MS);
  socket.once('close', () => clearTimeout(timer));
  // Closing with unread input would reset the connection before the client has seen the response.
  socket.resume();
  endWithError(
    socket,
    'TLS_REQUIRED',
    'this broker accepts only TLS; use an https:// address and set tls_ca_file',
  );
}
