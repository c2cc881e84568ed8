// Side effects of a proxy that is embedded in another application's process.
import process from 'node:process';
import { RawClient } from '@undermoon/testkit';
import { afterEach, expect, test, vi } from 'vitest';
import { createProxyServer, type ProxyServerOptions } from '../src/index.ts';

const loadBinding = vi.spyOn(process as unknown as { binding(name: string): unknown }, 'binding');
afterEach(() => loadBinding.mockClear());

/** Returns the CONFIG value that shows whether the event loop may sleep to batch requests. */
async function fetchBatchStrategy(options: ProxyServerOptions): Promise<unknown> {
  const proxy = createProxyServer({ address: '127.0.0.1:0', ...options });
  await proxy.listen();
  try {
    const client = await RawClient.connect(proxy.address);
    const reply = await client.command('CONFIG', 'GET', 'backend_batch_strategy');
    await client.close();
    return reply;
  } finally {
    proxy.destroy();
  }
}

const isValue = (value: string): unknown =>
  expect.objectContaining({
    items: [expect.anything(), { type: 'bulk', value: Buffer.from(value) }],
  });

test('uses only public Node.js APIs and never sleeps by default', async () => {
  expect(await fetchBatchStrategy({})).toEqual(isValue('disabled'));
  expect(loadBinding).not.toHaveBeenCalled();
});

test('uses raw handles and sleeps when the options enable them', async () => {
  const asked = await fetchBatchStrategy({ sockets: 'raw-handle', pausesWhenBusy: true });
  expect(asked).toEqual(isValue('dynamic'));
  expect(loadBinding).toHaveBeenCalled();
});
