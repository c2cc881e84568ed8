import { expect, onTestFinished, test, vi } from 'vitest';
import { resolveOptions } from '../options/options.ts';
import type { UpstreamCredentialsProvider } from '../options/upstream-option.ts';
import { LoginRefresher } from './login-refresher.ts';

const hang = () => new Promise<never>(() => undefined);

function setUp(upstreamCredentials: UpstreamCredentialsProvider, upstream = 'redis://a') {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const options = resolveOptions({ upstream, upstreamCredentials, password: 'client' });
  return { login: options.upstreamLogin, refresher: new LoginRefresher(options) };
}

test('keeps the password while the callback fails or hangs', async () => {
  const callback = vi
    .fn<UpstreamCredentialsProvider>()
    .mockImplementationOnce(() => ({ password: 'first', expiresAt: Date.now() + 10_000 }))
    .mockRejectedValueOnce(new Error('down'))
    .mockImplementationOnce(hang)
    .mockReturnValue({ password: 'second' });
  const { login, refresher } = setUp(callback);
  await refresher.start();
  await vi.advanceTimersByTimeAsync(16_500);
  expect(callback.mock.calls.map(([{ signal }]) => signal.aborted)).toEqual([false, false, true]);
  expect(login?.password).toBe('first');
  await vi.advanceTimersByTimeAsync(1000);
  expect(login?.password).toBe('second');
  refresher.stop();
  await vi.advanceTimersByTimeAsync(120_000);
  expect(callback).toHaveBeenCalledTimes(4);
});

test('does not wait for the callback when the proxy closes', async () => {
  const { refresher } = setUp(hang);
  const started = refresher.start();
  refresher.stop();
  await expect(started).rejects.toMatchObject({ code: 'CLOSED' });
});

test.each(['token', undefined, {}, { password: 'a', expires: 1 }])(
  'rejects the result %j',
  async (result) => {
    const { refresher } = setUp(() => result as never);
    await expect(refresher.start()).rejects.toThrow('upstreamCredentials failed: expected {');
  },
);

test('rejects a second login', () => {
  expect(() => setUp(hang, 'redis://:pw@a')).toThrow('without another password');
});
