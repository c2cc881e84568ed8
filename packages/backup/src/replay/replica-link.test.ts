import { once } from 'node:events';
import net from 'node:net';
import { text } from 'node:stream/consumers';

import { encodeCommand } from '@undermoon/resp';
import { expect, it, onTestFinished } from 'vitest';

import { acceptReplica } from './replica-link.ts';

it('agrees to no option that would change the stream', async () => {
  const master = net.createServer((socket) => {
    void acceptReplica(socket, 'secret', () => new Error('closed')).then(() => socket.end());
  });
  onTestFinished(() => void master.close());
  await once(master.listen(0, '127.0.0.1'), 'listening');
  const replica = net.connect((master.address() as net.AddressInfo).port, '127.0.0.1');
  const lines = [
    'AUTH secret',
    'REPLCONF listening-port 6379',
    'REPLCONF capa eof capa dual-channel',
    'REPLCONF compression zstd',
    'REPLCONF capa eof rdb-only 1',
    'SYNC',
    'PSYNC ? -1',
  ];
  for (const line of lines) replica.write(encodeCommand(line.split(' ')));
  expect((await text(replica)).match(/^[+-]\w+/gm)).toEqual([
    '+OK',
    '+OK',
    '+OK',
    '-ERR',
    '-ERR',
    '-ERR',
  ]);
});
