import { expect, it } from 'vitest';
import { deriveSyncSettings, recommendSyncSettings } from './sync-settings.ts';

const [MB, GB] = [2 ** 20, 2 ** 30];
const OUTPUT = 'client-output-buffer-limit';

it.each([
  [0, '32mb', 'replica 2048mb 0 0'],
  [MB, '1mb', 'replica 256mb 0 0'],
  [2 * GB, '128mb', 'replica 512mb 0 0'],
  [10 * GB, '256mb', 'replica 2560mb 0 0'],
])('sizes the buffers for a maxmemory of %d, and accepts the result', (bytes, backlog, output) => {
  const settings = deriveSyncSettings(bytes);
  expect(settings).toMatchObject({ 'repl-backlog-size': backlog, [OUTPUT]: output });
  expect(recommendSyncSettings(settings, bytes)).toEqual({});
});

it('omits the parameters with which an older server would not start', () => {
  expect(deriveSyncSettings(GB, 6)).not.toHaveProperty('lazyfree-lazy-user-flush');
  expect(deriveSyncSettings(GB, 6.2)).toEqual(deriveSyncSettings(GB));
});

it.each([
  ['repl-backlog-size', `${MB}`, '128mb'],
  ['repl-backlog-size', `${512 * MB}`, undefined],
  ['repl-backlog-size', `${2 * GB}`, '128mb'],
  [OUTPUT, `normal 0 0 0 slave ${GB} ${64 * MB} 60`, 'replica 512mb 0 0'],
  [OUTPUT, 'slave 0 0 0 pubsub 1 1 1', undefined],
  ['replica-lazy-flush', 'no', 'yes'],
  ['repl-diskless-load', 'swapdb', undefined],
  ['repl-diskless-load', 'flush-before-load', 'disabled'],
  ['repl-timeout', '5', '60'],
])('for %s %s, recommends %s', (name, value, recommended) => {
  expect(recommendSyncSettings({ [name]: value }, 2 * GB)).toEqual({ [name]: recommended });
});
