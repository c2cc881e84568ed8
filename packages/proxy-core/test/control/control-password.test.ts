// A proxy that takes orders from those only who have its control password.
import { RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { createProxyServer } from '../program-proxy.ts';
import { wordOf } from '../plain-fixture.ts';

const PASSWORD = 'for orders';

async function start(options: ProxyServerOptions) {
  const proxy = createProxyServer({ address: '127.0.0.1:0', ...options });
  await proxy.listen();
  const client = await RawClient.connect(proxy.address);
  const ask = async (...words: string[]): Promise<string> => wordOf(await client.command(...words));
  return {
    ask,
    stop: async (): Promise<void> => {
      await client.close();
      proxy.destroy();
    },
  };
}

const ORDER = ['UMCTL', 'SETCLUSTER', 'v2', '1', 'NOFLAG', 'test'] as const;

test.each([1, 2])('clients may ask but not order, with password or not: %i', async (count) => {
  const password = count === 1 ? {} : { password: 'for clients' };
  const { ask, stop } = await start({ ...password, controlPassword: PASSWORD });
  if (count === 2) expect(await ask('AUTH', 'for clients')).toBe('OK');
  for (const order of [ORDER, ['UMCTL', 'SHUTDOWN'], ['umctl', 'lease', '0', '1']]) {
    expect(await ask(...order)).toMatch(/^NOAUTH .*control_password/);
  }
  expect(await ask('UMCTL', 'GETEPOCH')).toBe('0');
  expect(await ask('AUTH', 'undermoon', 'wrong')).toMatch(/^WRONGPASS/);
  expect(await ask(...ORDER)).toMatch(/^NOAUTH/);
  expect(await ask('AUTH', 'undermoon', PASSWORD)).toBe('OK');
  expect(await ask(...ORDER)).toBe('OK');
  expect(await ask('UMCTL', 'GETEPOCH')).toBe('1');
  await ask('RESET');
  expect(await ask('UMCTL', 'SHUTDOWN')).toMatch(/^NOAUTH/);
  await stop();
});

test('without a control password, admin commands require the client password', async () => {
  const { ask, stop } = await start({ password: 'for clients' });
  expect(await ask('AUTH', 'undermoon', 'x')).toMatch(/^WRONGPASS/);
  expect(await ask(...ORDER)).toMatch(/^NOAUTH/);
  expect(await ask('UMCTL', 'GETEPOCH')).toMatch(/^NOAUTH/);
  expect(await ask('AUTH', 'undermoon', 'for clients')).toBe('OK');
  expect(await ask(...ORDER)).toBe('OK');
  await stop();
});

test('allowUnauthenticatedControl admits admin commands, but no data commands', async () => {
  const { ask, stop } = await start({ password: 'for clients', allowUnauthenticatedControl: true });
  expect(await ask(...ORDER)).toBe('OK');
  expect(await ask('AUTH', 'undermoon', 'x')).toBe('OK');
  expect(await ask('UMCTL', 'GETEPOCH')).toBe('1');
  expect(await ask('PING')).toMatch(/^NOAUTH/);
  expect(await ask('UMCTL', 'TRANSACTION', 'x')).toMatch(/^NOAUTH/);
  await stop();
});

test('allowUnauthenticatedControl cannot be combined with a control password', () => {
  const options = { controlPassword: PASSWORD, allowUnauthenticatedControl: true };
  expect(() => createProxyServer(options)).toThrow(/cannot be combined/);
});
