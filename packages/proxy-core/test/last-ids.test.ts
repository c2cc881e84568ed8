import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { begin } from './permits.ts';
import { query } from './use-replicated.ts';

test.each([[[]], [['XADD s 1-1 old 1']]])(
  'XREAD keeps the meaning of $ on a new master after %j',
  async (lines: string[]) => {
    const fixture = await startFixture(['0-99', '100-16383'], { standaloneAddress: '127.0.0.1:0' });
    onTestFinished(() => fixture.stop());
    const [next = '', former = ''] = fixture.redis.map(({ address }) => address);
    await using client = await RawClient.connect(fixture.proxy.standaloneAddress!);
    await using source = await RawClient.connect(former);
    await using destination = await RawClient.connect(next);
    await begin(source, ...lines).done;
    await begin(destination, ...lines, 'XADD s 2-1 new 1').done;
    const read = query(client, 'XREAD BLOCK 0 STREAMS s $');
    await expect.poll(() => query(source, 'INFO clients')).toContain('blocked_clients:1');
    await setCluster(fixture.proxy, [[next, ALL_SLOTS]], { epoch: 2 });
    expect(await read).toBe('[[s [[2-1 [new 1]]]]]');
  },
);
