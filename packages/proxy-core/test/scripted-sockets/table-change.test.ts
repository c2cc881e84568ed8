// A routing table that arrives while a blocking command is still connecting. Real sockets hit that window only by chance.
import { encodeCommand } from '@undermoon/resp';
import { SLOT_COUNT } from '@undermoon/slots';
import { expect, onTestFinished, test } from 'vitest';
import { ScriptedLoop } from './scripted-loop.ts';

/** Server 1 owns the key. */
const BLPOP = encodeCommand(['BLPOP', 'b', '0']);
const POPPED = '*2\r\n$1\r\nb\r\n$3\r\njob\r\n';
const CLIENT_ID = ':1\r\n';

function startBlocked(port: 'cluster' | 'standalone') {
  const loop = new ScriptedLoop({ standaloneAddress: '127.0.0.1:6001' });
  onTestFinished(() => loop.destroy());
  const client = loop.client(port);
  client.receive(BLPOP);
  return { loop, client, first: loop.server(1) };
}

test.each(['cluster', 'standalone'] as const)(
  'holds a blocking command on the %s port during a handover, and then sends it once',
  async (port) => {
    const { loop, client, first } = startBlocked(port);

    loop.useTable({ handoverSlots: new Uint8Array(SLOT_COUNT).fill(1) });
    await loop.settle();
    expect(loop.server(1)).toBe(first);
    expect(first).toMatchObject({ isDestroyed: true, written: '' });

    loop.useTable();
    await loop.settle();
    expect(loop.server(1).written.split(String(BLPOP))).toHaveLength(2);
    loop.server(1).receive(CLIENT_ID + POPPED);
    await loop.settle();
    expect(client.written).toBe(POPPED);
  },
);

test('sends a blocking command to the server that has taken over its slot', async () => {
  const { loop, client, first } = startBlocked('standalone');

  loop.useTable({ slots: new Int16Array(SLOT_COUNT).fill(1) });
  await loop.settle();
  expect(first).toMatchObject({ isDestroyed: true, written: '' });
  loop.server(2).receive(CLIENT_ID + POPPED);
  await loop.settle();
  expect(client.written).toBe(POPPED);
});
