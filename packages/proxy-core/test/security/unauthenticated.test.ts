import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { getAddressPort, joinHostPort } from '@undermoon/cluster-meta';
import { systemClock } from '@undermoon/runtime/node';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createProxyServer, type ProxyServer, type ProxyServerOptions } from '../../src/index.ts';
import { RecordingLogger } from '../control/control-fixture.ts';
import { replyToString } from '../standalone-fixture.ts';

const PASSWORDS = { password: 'client', controlPassword: 'control-secret' };
const EVENTUALLY = { timeout: 20_000 };

async function start(options: ProxyServerOptions): Promise<ProxyServer> {
  const proxy = createProxyServer({ address: '127.0.0.1:0', ...options });
  onTestFinished(() => proxy.destroy());
  await proxy.listen();
  return proxy;
}

async function send(proxy: ProxyServer, ...args: string[]): Promise<string> {
  const isSystemLogin = args[0] === 'AUTH' && args[1] === 'undermoon';
  await using client = await RawClient.connect(
    isSystemLogin ? proxy.controlAddress! : proxy.address,
  );
  return replyToString(await client.command(...args));
}

function connect(proxy: ProxyServer): net.Socket {
  const socket = net.connect(Number(proxy.address.split(':')[1]), '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  return socket.on('error', () => undefined);
}

describe('protected mode', () => {
  const address = '0.0.0.0:0';

  it.each<[ProxyServerOptions, RegExp]>([
    [{ address }, /protected mode.*Set control_password.*Set password/],
    [{ standaloneAddress: '[::]:0', controlPassword: 'control-secret' }, /\[::\]:0.*Set password/],
    [{ replicaAddress: 'db.example:0', password: 'client' }, /Set control_password/],
    [{ address, ...PASSWORDS, password: '' }, /Set password/],
    [{ address, protectedMode: false }, /Set control_password/],
    [{ address, allowUnauthenticatedControl: true }, /Set password/],
    [{ password: 'control-secret', controlPassword: 'control-secret' }, /must differ/],
    [{ controlPassword: 'short' }, /control_password must have at least 12 characters/],
  ])('rejects %j', (options, message) => {
    expect(() => createProxyServer(options)).toThrow(message);
  });

  it.each<ProxyServerOptions>([
    { address: '[::1]:0' },
    { address, ...PASSWORDS },
    { address, controlPassword: 'control-secret', protectedMode: false },
    { address, password: 'client', allowUnauthenticatedControl: true },
  ])('accepts %j', (options) => {
    expect(() => createProxyServer(options)).not.toThrow();
  });
});

it('listens on [::] with every IP family of the machine, and reports IPv4 clients as such', async () => {
  const { address } = await start({ address: '[::]:0', ...PASSWORDS });
  const hasIPv6 = JSON.stringify(networkInterfaces()).includes('"::1"');
  for (const host of hasIPv6 ? ['127.0.0.1', '::1'] : ['127.0.0.1']) {
    await using client = await RawClient.connect({ host, port: getAddressPort(address) });
    await client.command('AUTH', 'client');
    expect(replyToString(await client.command('CLIENT', 'INFO'))).toContain(
      ` addr=${joinHostPort(host, '')}`,
    );
  }
});

describe('an unauthenticated client', () => {
  it('waits for each login after many failures, unlike the control plane', async () => {
    // Time stands still, so failures are not forgotten, and delayed logins run only when the test says so.
    const delayed: (() => void)[] = [];
    const after: typeof systemClock.after = (ms, callback) => {
      if (ms !== 7) return systemClock.after(ms, callback);
      delayed.push(callback);
      return () => undefined;
    };
    const clock = { ...systemClock, monotonicMs: () => 0, after };
    const proxy = await start({ ...PASSWORDS, loginDelayMs: 7, clock });
    await using insider = await RawClient.connect(proxy.address);
    await insider.command('AUTH', 'client');
    await insider.command('MULTI');
    await insider.command('AUTH', 'client');
    for (let i = 0; i < 11; i++) expect(await send(proxy, 'AUTH', 'guess')).toMatch(/WRONGPASS/);

    expect(await send(proxy, 'AUTH', 'undermoon', 'control-secret')).toMatch(/OK/);
    expect(await send(proxy, 'AUTH', 'undermoon', 'outdated')).toMatch(/WRONGPASS/);
    const disguised = ['AUTH', 'undermoon', 'guess', 'AUTH', 'default', 'client'];
    expect(await send(proxy, 'HELLO', '2', ...disguised)).toMatch(/WRONGPASS/);
    expect(replyToString(await insider.command('EXEC'))).toMatch(/WRONGPASS/);
    const logins = [
      send(proxy, 'AUTH', 'client'),
      send(proxy, 'HELLO', '3', 'AUTH', 'default', 'guess'),
    ];
    await expect.poll(() => delayed.length, EVENTUALLY).toBe(2);
    for (const resume of delayed) resume();
    expect(await Promise.all(logins)).toEqual([
      expect.stringMatching(/OK/),
      expect.stringMatching(/WRONGPASS/),
    ]);
  });

  it.each(['default', 'undermoon'])(
    'is disconnected after five wrong passwords for %s',
    async (user) => {
      const logger = new RecordingLogger();
      const socket = connect(await start({ ...PASSWORDS, logger }));
      const password = user === 'default' ? PASSWORDS.password : PASSWORDS.controlPassword;
      socket.write(`${`AUTH ${user} guess\r\n`.repeat(5)}AUTH ${user} ${password}\r\n`);
      expect(await text(socket)).toMatch(/^(-WRONGPASS .*\r\n){5,6}$/);
      expect(logger.lines.filter(({ message }) => message === 'login failed')).toHaveLength(1);
    },
  );

  it('is not logged if it only tries the cluster port of a proxy without a control password', async () => {
    const logger = new RecordingLogger();
    await using client = await RawClient.connect((await start({ logger })).address);
    expect(replyToString(await client.command('AUTH', 'undermoon', ''))).toMatch(/control port/);
    expect(logger.listWarnings()).toEqual([]);
  });

  it('is logged with its address if it resets the connection after a wrong password', async () => {
    const logger = new RecordingLogger();
    const socket = connect(await start({ ...PASSWORDS, logger }));
    socket.write('PING\r\n');
    await once(socket, 'data');
    socket.write('AUTH guess\r\n');
    socket.resetAndDestroy();
    await expect
      .poll(() => logger.lines.find(({ message }) => message === 'login failed'), EVENTUALLY)
      .toMatchObject({ fields: { remoteAddress: '127.0.0.1' } });
  });

  it('is disconnected if it does not read its replies', async () => {
    const socket = connect(await start(PASSWORDS)).pause();
    // 15 MB of replies exceed the kernel's buffers, but not the limit of authenticated clients.
    socket.write('PING\r\n'.repeat(450_000));
    const timer = setInterval(() => socket.write('\r\n'), 20);
    await new Promise((resolve) => socket.once('close', resolve));
    clearInterval(timer);
    expect(socket.destroyed).toBe(true);
  });

  it('cannot keep the last connections from others', async () => {
    const proxy = await start({ ...PASSWORDS, clientsMax: 3 });
    await using client = await RawClient.connect(proxy.address);
    await client.command('AUTH', 'client');
    await Promise.race(
      [connect(proxy), connect(proxy)].map((idle) => once(idle.resume(), 'close')),
    );
    expect(await send(proxy, 'AUTH', 'client')).toMatch(/OK/);
    expect(replyToString(await client.command('ACL', 'WHOAMI'))).toMatch(/default/);
  });
});

it('follows the password files', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-passwords-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const passwordFile = path.join(directory, 'client');
  const controlPasswordFile = path.join(directory, 'control');
  const write = (...versions: number[]): void => {
    writeFileSync(passwordFile, versions.map((version) => `client${version}\n`).join(''));
    writeFileSync(
      controlPasswordFile,
      versions.map((version) => `control-secret${version}\n`).join(''),
    );
  };
  write(1, 2);
  const proxy = await start({ passwordFile, controlPasswordFile, loginDelayMs: 0 });
  const listAccepted = async (): Promise<string[]> => {
    const accepted: string[] = [];
    for (const version of [1, 2, 3]) {
      for (const [user, name] of [
        ['default', 'client'],
        ['undermoon', 'control-secret'],
      ] as const) {
        const reply = await send(proxy, 'AUTH', user, `${name}${version}`);
        if (reply.includes('OK')) accepted.push(`${name}${version}`);
      }
    }
    return accepted;
  };
  expect(await listAccepted()).toEqual([
    'client1',
    'control-secret1',
    'client2',
    'control-secret2',
  ]);
  write(2, 3);
  await expect
    .poll(listAccepted, EVENTUALLY)
    .toEqual(['client2', 'control-secret2', 'client3', 'control-secret3']);
});
