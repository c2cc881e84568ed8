import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { readTlsFiles, type TlsFiles } from './certificates.ts';

export interface PingOptions {
  readonly port: number;
  readonly password: string | undefined;
  readonly tls?: TlsFiles | undefined;
  readonly signal: AbortSignal;
}

/** Resolves when the server on 127.0.0.1 replies to PING with PONG. Rejects on any other reply. */
export function pingRedis({ port, password, tls, signal }: PingOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    const target = { port, host: '127.0.0.1', signal };
    const socket =
      tls === undefined ? connect(target) : connectTls({ ...target, ...readTlsFiles(tls) });
    const auth =
      password === undefined
        ? ''
        : `*2\r\n$4\r\nAUTH\r\n$${Buffer.byteLength(password)}\r\n${password}\r\n`;
    const expected = `${auth === '' ? '' : '+OK\r\n'}+PONG\r\n`;
    let received = '';
    socket.setEncoding('utf8');
    socket.on('data', (text: string) => {
      received += text;
      if (received === expected) resolve();
      else if (!expected.startsWith(received))
        reject(new Error(`unexpected reply to PING: ${JSON.stringify(received)}`));
      else return;
      socket.destroy();
    });
    socket.on('error', reject);
    socket.on('close', () => reject(new Error('the connection was closed before PONG')));
    socket.write(`${auth}*1\r\n$4\r\nPING\r\n`);
  });
}
