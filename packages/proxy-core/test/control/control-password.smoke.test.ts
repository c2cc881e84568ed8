// Admin commands require the control password.
import { RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { createProxyServer } from '../program-proxy.ts';
import { replyToString } from '../standalone-fixture.ts';

const PASSWORD = 'for admin commands';

async function start(options: ProxyServerOptions, port: 'address' | 'controlAddress' = 'address') {
  const proxy = createProxyServer({ address: '127.0.0.1:0', ...options });
  await proxy.listen();
  const client = await RawClient.connect(proxy[port] ?? '');
  const query = async (...args: string[]): Promise<string> =>
    replyToString(await client.command(...args));
  return {
    query,
    stop: async (): Promise<void> => {
      await client.close();
      proxy.destroy();
    },
  };
}

const ADMIN_COMMAND = ['UMCTL', 'SETCLUSTER', 'v2', '1', 'NOFLAG', 'test'] as const;

test.each([1, 2])(
  'requires the control password for admin commands, with or without a client password: %i',
  async (count) => {
    const password = count === 1 ? {} : { password: 'for clients' };
    const { query, stop } = await start({ ...password, controlPassword: PASSWORD });
    if (count === 2) expect(await query('AUTH', 'for clients')).toBe('OK');
    for (const adminCommand of [
      ADMIN_COMMAND,
      ['UMCTL', 'SHUTDOWN'],
      ['umctl', 'lease', '0', '1'],
    ]) {
      expect(await query(...adminCommand)).toMatch(/^NOAUTH .*control_password/);
    }
    expect(await query('UMCTL', 'GETEPOCH')).toBe('0');
    expect(await query('AUTH', 'undermoon', PASSWORD)).toMatch(/^WRONGPASS .*control port/);
    expect(await query(...ADMIN_COMMAND)).toMatch(/^NOAUTH/);
    await stop();
  },
);

test.each([{}, { password: 'for clients' }])(
  'requires the control password on the control port, with %j',
  async (password) => {
    const { query, stop } = await start(
      { ...password, controlPassword: PASSWORD },
      'controlAddress',
    );
    expect(await query(...ADMIN_COMMAND)).toMatch(/^NOAUTH/);
    expect(await query('AUTH', 'undermoon', 'wrong')).toMatch(/^WRONGPASS/);
    expect(await query(...ADMIN_COMMAND)).toMatch(/^NOAUTH/);
    expect(await query('AUTH', 'undermoon', PASSWORD)).toBe('OK');
    expect(await query(...ADMIN_COMMAND)).toBe('OK');
    expect(await query('UMCTL', 'GETEPOCH')).toBe('1');
    await query('RESET');
    expect(await query('UMCTL', 'SHUTDOWN')).toMatch(/^NOAUTH/);
    await stop();
  },
);

test('never accepts the client password for admin commands', async () => {
  const { query, stop } = await start(
    {
      password: 'for clients',
      allowUnauthenticatedControl: false,
    },
    'controlAddress',
  );
  expect(await query('UMCTL', 'GETEPOCH')).toMatch(/^NOAUTH/);
  expect(await query('AUTH', 'for clients')).toMatch(/^WRONGPASS this is the control port/);
  expect(await query('AUTH', 'undermoon', 'for clients')).toMatch(/^WRONGPASS/);
  expect(await query('AUTH', 'undermoon-peer', 'for clients')).toMatch(/^WRONGPASS/);
  expect(await query(...ADMIN_COMMAND)).toMatch(/^NOAUTH/);
  await stop();
});

test('allowUnauthenticatedControl admits admin commands, but no data commands', async () => {
  const { query, stop } = await start({
    password: 'for clients',
    allowUnauthenticatedControl: true,
  });
  expect(await query(...ADMIN_COMMAND)).toBe('OK');
  expect(await query('AUTH', 'undermoon', 'x')).toBe('OK');
  expect(await query('UMCTL', 'GETEPOCH')).toBe('1');
  expect(await query('PING')).toMatch(/^NOAUTH/);
  expect(await query('UMCTL', 'TRANSACTION', 'x')).toMatch(/^NOAUTH/);
  await stop();
});

test('allowUnauthenticatedControl cannot be combined with a control password', () => {
  const options = { controlPassword: PASSWORD, allowUnauthenticatedControl: true };
  expect(() => createProxyServer(options)).toThrow(/cannot be combined/);
});
