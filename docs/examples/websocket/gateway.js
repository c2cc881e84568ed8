import { once } from 'node:events';
import { createServer } from 'node:http';
import { createProxyServer } from '@undermoon/proxy-core';
import { createWebSocketStream, WebSocketServer } from 'ws';

/** Serves Redis over WebSocket. `findUser` returns the user name for a session token, or undefined. */
export async function startGateway({ port, upstream, origin, findUser }) {
  const proxy = await createProxyServer({ address: null, upstream }).listen();
  const webSockets = new WebSocketServer({ noServer: true, maxPayload: 1024 * 1024 });
  const server = createServer((_request, response) => response.writeHead(426).end());

  server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => socket.destroy());
    const reject = (status) => socket.end(`HTTP/1.1 ${status}\r\n\r\n`, () => socket.destroy());
    // Browsers attach cookies to WebSocket requests from other origins too.
    if (request.headers.origin !== origin) return reject('403 Forbidden');
    const token = /(?:^|; )session=([^;]+)/.exec(request.headers.cookie ?? '')?.[1];
    const user = token && findUser(token);
    if (!user) return reject('401 Unauthorized');

    webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      const stream = createWebSocketStream(webSocket);
      const grant = {
        user,
        keyPrefix: `${user}:`,
        rules: '~* &* +ping +get +set +del +incr +publish +subscribe',
        expiresAt: Date.now() + 60 * 60 * 1000,
      };
      try {
        proxy.handle(stream, { address: socket.remoteAddress, grant });
      } catch (error) {
        // For example, a user name that is not valid in a key prefix.
        console.error(error);
        stream.destroy();
      }
    });
  });

  await once(server.listen(port, '127.0.0.1'), 'listening');
  return {
    url: `ws://127.0.0.1:${server.address().port}`,
    async close() {
      server.close();
      await proxy.close();
    },
  };
}
