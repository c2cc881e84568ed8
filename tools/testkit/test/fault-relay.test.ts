import { connect } from 'node:net';
import { getReplyText } from '@undermoon/resp';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startFaultRelay } from '../src/fault-relay.ts';
import { RawClient } from '../src/raw-client.ts';
import { startRedis, type RedisServer } from '../src/redis-server.ts';

let redis: RedisServer;

beforeAll(async () => {
  redis = await startRedis();
});
afterAll(() => redis.stop());

describe('FaultRelay', () => {
  it('forwards bytes in both directions', async () => {
    await using relay = await startFaultRelay({ target: redis });
    await using client = await RawClient.connect(relay.address);
    const value = 'x'.repeat(3_000_000);
    expect(getReplyText(await client.command('SET', 'big', value))).toBe('OK');
    expect(getReplyText(await client.command('GET', 'big'))).toBe(value);
    expect(relay.passedBytes.up).toBeGreaterThan(value.length);
    expect(relay.passedBytes.down).toBeGreaterThan(value.length);
    expect(relay.connectionCount).toBe(1);
  });

  it('forwards the end of a connection', async () => {
    await using relay = await startFaultRelay({ target: redis });
    await using client = await RawClient.connect(relay.address);
    expect(getReplyText(await client.command('QUIT'))).toBe('OK');
    await client.closed;
    await expect.poll(() => relay.connectionCount).toBe(0);
  });

  it('closes a connection whose end it is just forwarding', async () => {
    await using relay = await startFaultRelay({ target: redis });
    relay.freeze();
    const socket = connect(relay.port, relay.host).on('error', () => undefined);
    socket.resume().end();
    await expect.poll(() => relay.receivedEnds.up).toBe(1);
    relay.thaw();
    await new Promise((resolve) => process.nextTick(resolve));
    relay.cut();
    await expect.poll(() => relay.connectionCount).toBe(0);
  });

  it('cuts existing connections and accepts new ones', async () => {
    await using relay = await startFaultRelay({ target: redis });
    await using client = await RawClient.connect(relay.address);
    await client.command('PING');
    relay.cut();
    await expect(client.command('PING')).rejects.toThrow();
    await using next = await RawClient.connect(relay.address);
    expect(getReplyText(await next.command('PING'))).toBe('PONG');
    expect(relay.acceptedCount).toBe(2);
  });

  it('refuses new connections on request', async () => {
    await using relay = await startFaultRelay({ target: redis });
    relay.refuse(true);
    // The reset may arrive before or after the client's 'connect' event.
    await expect(
      RawClient.connect(relay.address).then((client) => client.command('PING')),
    ).rejects.toThrow();
    relay.refuse(false);
    await using client = await RawClient.connect(relay.address);
    expect(getReplyText(await client.command('PING'))).toBe('PONG');
  });

  it('freezes and thaws without losing or reordering bytes', async () => {
    await using relay = await startFaultRelay({ target: redis });
    await using client = await RawClient.connect(relay.address);
    await client.command('SET', 'frozen', '0');
    relay.freeze(['up']);
    const late = [client.command('APPEND', 'frozen', '1'), client.command('APPEND', 'frozen', '2')];
    await using direct = await RawClient.connect(redis);
    expect(getReplyText(await direct.command('GET', 'frozen'))).toBe('0');
    relay.thaw();
    await Promise.all(late);
    expect(getReplyText(await direct.command('GET', 'frozen'))).toBe('012');
  });

  it('delays bytes without reordering them', async () => {
    await using relay = await startFaultRelay({ target: redis });
    await using client = await RawClient.connect(relay.address);
    await client.command('PING');
    relay.delay(40, ['up']);
    const startedAt = performance.now();
    const receivedBefore = relay.receivedBytes.up;
    const delayed = client.command('ECHO', 'slow');
    await expect
      .poll(() => relay.receivedBytes.up, { interval: 1 })
      .toBeGreaterThan(receivedBefore);
    relay.delay(0);
    const fast = client.command('ECHO', 'fast');
    expect(getReplyText(await delayed)).toBe('slow');
    expect(getReplyText(await fast)).toBe('fast');
    expect(performance.now() - startedAt).toBeGreaterThanOrEqual(39);
  });

  it('truncates a reply after the given number of bytes', async () => {
    await using relay = await startFaultRelay({ target: redis });
    await using client = await RawClient.connect(relay.address);
    relay.truncateAfter(6, 'down');
    await expect(client.command('ECHO', 'hello')).rejects.toThrow();
    expect(client.receivedBytes.toString()).toBe('$5\r\nhe');
  });

  it('resets the client if the target is unreachable', async () => {
    const gone = await startRedis();
    await gone.stop();
    await using relay = await startFaultRelay({ target: { port: gone.port } });
    await expect(
      RawClient.connect(relay.address).then((client) => client.command('PING')),
    ).rejects.toThrow();
  });
});
