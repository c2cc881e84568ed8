import { getReplyText } from '@undermoon/resp';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { RawClient } from '../src/raw-client.ts';
import { startRedis, type RedisServer } from '../src/redis-server.ts';
import { startScriptedPeer } from '../src/scripted-peer.ts';

let redis: RedisServer;

beforeAll(async () => {
  redis = await startRedis({ unixSocket: true });
});
afterAll(() => redis.stop());

describe('RawClient', () => {
  it('returns replies in order, whenever they are awaited', async () => {
    await using client = await RawClient.connect(redis);
    await client.send('ECHO 1\r\nECHO 2\r\n');
    const third = client.command('ECHO', '3');
    expect((await client.replies(2)).map(getReplyText)).toEqual(['2', '3']);
    expect(getReplyText(await third)).toBe('1');
  });

  it('connects over a Unix socket', async () => {
    await using client = await RawClient.connect({ path: String(redis.unixSocketPath) });
    expect(await client.command('PING')).toEqual({ type: 'simple', value: 'PONG' });
  });

  it('sends byte by byte', async () => {
    await using client = await RawClient.connect(redis.address);
    await client.sendByteByByte('*1\r\n$4\r\nPING\r\n');
    expect(getReplyText(await client.reply())).toBe('PONG');
  });

  it('rejects pending and future replies when the server closes the connection', async () => {
    await using client = await RawClient.connect(redis);
    const replies = await Promise.allSettled([client.command('QUIT'), client.reply()]);
    expect(replies).toMatchObject([
      { value: { value: 'OK' } },
      { reason: { message: 'the server closed the connection' } },
    ]);
    await expect(client.reply()).rejects.toThrow(/closed the connection/);
    await client.closed;
  });

  it('rejects invalid RESP', async () => {
    await using peer = await startScriptedPeer({ connections: [[{ reply: '?what\r\n' }]] });
    await using client = await RawClient.connect(peer.address);
    await expect(client.reply()).rejects.toMatchObject({ name: 'RespProtocolError' });
  });

  it('fails to connect to a closed port', async () => {
    const peer = await startScriptedPeer({ connections: [] });
    await peer.close();
    await expect(RawClient.connect(peer.address)).rejects.toThrow(/ECONNREFUSED/);
  });
});
