import { expect, test } from 'vitest';
import { encodeLines, run, startProxy } from './plugins/plugin-fixture.ts';
import { useServers } from './use-servers.ts';

const SOON = { timeout: 20_000, interval: 10 };
const servers = useServers(2);

test.each(['blpop a 0', 'blpop a b 0', 'blmove a b left left 0', 'xread block 0 streams s $'])(
  'a disconnect cancels "%s" while it is parked',
  async (line) => {
    let release: (() => void) | null = null;
    const onCommand = () =>
      release === null
        ? new Promise<void>((resolve) => {
            release = resolve;
          })
        : undefined;
    const { proxy, client, connect } = await startProxy(servers, {
      plugins: [{ name: 'hold', onCommand }],
    });
    const worker = await connect(proxy.standaloneAddress);
    await worker.send(encodeLines([line]));
    await expect.poll(() => release, SOON).not.toBeNull();
    await run(client, 'del a', 'rpush a job');
    await worker.close();
    await expect.poll(() => proxy.clientCount, SOON).toBe(1);
    release!();
    expect(await run(client, 'llen a')).toEqual(['1']);
  },
);
