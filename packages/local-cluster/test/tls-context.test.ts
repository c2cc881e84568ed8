// Tests TlsContext of @undermoon/runtime, which cannot depend on a package that creates certificates.
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import http from 'node:http';
import net from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import tls from 'node:tls';
import { silentLogger, type TlsOptions } from '@undermoon/runtime';
import { TlsContext } from '@undermoon/runtime/node';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createAuthority, issueCertificate } from '@undermoon/machine/certificates';

interface Files {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

async function createFiles(host = '127.0.0.1'): Promise<Files> {
  const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-tls-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const at = (name: string): string => path.join(directory, name);
  const files = { certFile: at('tls.crt'), keyFile: at('tls.key'), caFile: at('ca.crt') };
  await replaceFiles(files, host, 30);
  return files;
}

async function replaceFiles(files: Files, host: string, days: number): Promise<void> {
  const authority = await createAuthority('undermoon local CA');
  const { cert, key } = await issueCertificate(authority, {
    commonName: 'test',
    hosts: [host],
    days,
  });
  await writeFile(files.certFile, cert);
  await writeFile(files.keyFile, key);
  await writeFile(files.caFile, authority.cert);
}

/** Serves HTTP. The body of a response is the kind of its connection. */
async function listen(context: TlsContext): Promise<number> {
  const handler = http.createServer(({ socket }, response) => {
    response.end(socket instanceof tls.TLSSocket ? 'tls' : 'plaintext');
  });
  const server = net.createServer({ pauseOnConnect: true }, (socket) => {
    void context
      .accept(socket, (refused) => refused.end('refused'))
      .then((accepted) => accepted !== null && handler.emit('connection', accepted.resume()));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as net.AddressInfo).port;
}

/** Returns the last line that the server sends, or the client's error code. */
async function request(port: number, options: TlsOptions | null): Promise<string> {
  const target = { host: '127.0.0.1', port };
  const socket =
    options === null
      ? net.connect(target)
      : tls.connect({ ...new TlsContext(options).connectOptions, ...target });
  socket.write('GET / HTTP/1.0\r\n\r\n');
  try {
    return (await socket.toArray()).join('').split('\n').at(-1) ?? '';
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? '';
  }
}

describe('TlsContext', () => {
  it.each([
    ['allow', 'plaintext', false],
    ['prefer', 'plaintext', true],
    ['require', 'refused', true],
  ] as const)(
    'serves TLS and handles plaintext in mode %s',
    async (mode, result, connectsWithTls) => {
      const files = await createFiles();
      const context = new TlsContext({ ...files, mode });
      const port = await listen(context);
      expect(await request(port, { caFile: files.caFile })).toBe('tls');
      expect(await request(port, null)).toBe(result);
      expect(context.peerOptions !== null).toBe(connectsWithTls);
    },
  );

  it('verifies the authority and the name of a server', async () => {
    const files = await createFiles('db.example');
    const port = await listen(new TlsContext(files));
    expect(await request(port, {})).toMatch(/^(SELF_SIGNED|UNABLE_TO)/);
    expect(await request(port, files)).toBe('ERR_TLS_CERT_ALTNAME_INVALID');
    expect(await request(port, { ...files, serverName: 'db.example' })).toBe('tls');
  });

  it.each(['optional', 'yes'] as const)(
    'verifies clients with authClients %s',
    async (authClients) => {
      const [files, foreign] = [await createFiles(), await createFiles()];
      const port = await listen(new TlsContext({ ...files, authClients }));
      const { caFile } = files;
      expect(await request(port, files)).toBe('tls');
      expect(await request(port, { ...foreign, caFile })).not.toBe('tls');
      expect((await request(port, { caFile })) === 'tls').toBe(authClients === 'optional');
    },
  );

  it('reloads valid files and ignores invalid ones', async () => {
    const files = await createFiles();
    const error = vi.fn<() => void>();
    const context = new TlsContext(files, { ...silentLogger, error });
    const port = await listen(context);
    const getDaysLeft = (): number =>
      Math.round(((context.expiresAt ?? 0) - Date.now()) / 86_400_000);
    await writeFile(files.keyFile, 'truncated');
    await expect
      .poll(() => [getDaysLeft(), error.mock.calls.length], { timeout: 50_000 })
      .toEqual([30, 1]);
    expect(await request(port, { caFile: files.caFile })).toBe('tls');
    await replaceFiles(files, '127.0.0.1', 60);
    await expect.poll(getDaysLeft, { timeout: 50_000 }).toBe(60);
    await expect.poll(() => request(port, files), { timeout: 50_000 }).toBe('tls');
  });

  it('names the setting that is wrong', async () => {
    const [files, other] = [await createFiles(), await createFiles()];
    const { certFile, keyFile, caFile } = files;
    expect(() => new TlsContext({ certFile })).toThrow('must be set together');
    expect(() => new TlsContext({ certFile, keyFile: other.keyFile })).toThrow(
      'tls_key_file must contain',
    );
    expect(() => new TlsContext({ caFile: keyFile })).toThrow('tls_ca_file contains no PEM');
    expect(() => new TlsContext({ certFile, keyFile, authClients: 'yes' })).toThrow(
      'requires tls_ca_file',
    );
    expect(() => new TlsContext({ caFile }).checkCanAccept()).toThrow('required to accept TLS');
  });
});
