// What happens to blocked clients when the proxy closes their connections on purpose.
import { encodeCommand } from '@undermoon/resp';
import { RawClient, startFaultRelay } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { replyToString, replyToStrings, startStandalonePair } from './standalone-fixture.ts';

async function waitUntilBlocked(client: RawClient): Promise<void> {
  const listClients = async (): Promise<string> =>
    replyToString(await client.command('CLIENT', 'LIST'));
  await expect.poll(listClients, { timeout: 20_000 }).toContain('flags=b');
}

test('delivers an element that the server popped just before the shutdown', async () => {
  const fixture = await startFixture([ALL_SLOTS]);
  onTestFinished(() => fixture.stop());
  const redis = fixture.redis[0]!;
  const relay = await startFaultRelay({ target: redis });
  onTestFinished(() => relay.close());
  await setCluster(fixture.proxy, [[relay.address, ALL_SLOTS]], { epoch: 100 });
  await using direct = await RawClient.connect(redis.address);
  await using worker = await fixture.connect();
  await using idle = await fixture.connect();
  await idle.command('GET', 'a');
  await worker.send(encodeCommand(['BRPOP', 'jobs', '0']));
  await waitUntilBlocked(direct);

  relay.freeze(['down']);
  await direct.command('LPUSH', 'jobs', 'one');
  const closing = fixture.proxy.close({ drainTimeoutMs: 60_000 });
  await idle.closed;
  relay.thaw();

  expect(replyToStrings(await worker.reply())).toEqual(['jobs', 'one']);
  await Promise.all([worker.closed, closing]);
});

// "b" is on the closing proxy's server, and "a" on the other's.
test.each(['b', 'a', 'a b'])('closes a client that waits for %s without a reply', async (keys) => {
  const pair = await startStandalonePair();
  onTestFinished(() => pair.stop());
  await using worker = await pair.connect(0);
  await using other = await pair.connect(0);
  await worker.send(encodeCommand(['BRPOP', ...keys.split(' '), '0']));
  await waitUntilBlocked(other);

  await pair.proxies[0]!.close({ drainTimeoutMs: 600_000 });
  await worker.closed;

  expect(String(worker.receivedBytes)).toBe('');
});
