import { Buffer } from 'node:buffer';
import { describe, expect, it } from 'vitest';
import { all, byte, rdb, str } from '../../test/rdb-builder.ts';
import { recordTranscript } from '../../test/transcript.ts';
import type { ReplicationStreamOptions } from '../options.ts';
import { InputBuffer } from './input-buffer.ts';

const ID = 'a'.repeat(40);
const OTHER_ID = 'b'.repeat(40);
const MARK = 'c'.repeat(40);
const snapshot = rdb(
  'REDIS0010',
  all(byte(250), str('redis-ver'), str('7.0.15')),
  all(byte(0), str('key'), str('value')),
);
const text = (...parts: readonly (string | Buffer)[]): Buffer =>
  Buffer.concat(parts.map((part) => Buffer.from(part)));
const memory = new InputBuffer();

const HANDSHAKE_REPLIES = '+PONG\r\n+OK\r\n-ERR Unrecognized REPLCONF option: version\r\n';
const COMMANDS =
  '*2\r\n$6\r\nSELECT\r\n$1\r\n4\r\n\n*1\r\n$4\r\nping\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n';
const commandsFrom = (offset: number): string[] => [
  `${offset + 23} 4 select SELECT 4`,
  `${offset + 38} 4 ping ping`,
  `${offset + 65} 4 write SET a 1`,
];
const INFO = `master_replid:${ID}\r\nmaster_repl_offset:1000\r\nrepl_backlog_active:1\r\n`;

const cases: readonly {
  readonly name: string;
  readonly options?: ReplicationStreamOptions;
  readonly bytes: Buffer;
  readonly events: readonly string[];
  readonly asked: string;
}[] = [
  {
    name: 'a snapshot of known length',
    bytes: text(
      HANDSHAKE_REPLIES,
      `\n\n+FULLRESYNC ${ID} 77\r\n\n$${snapshot.length}\r\n`,
      snapshot,
      COMMANDS,
    ),
    events: [
      'all from 77',
      'redis-ver=7.0.15',
      'string key',
      'end of the snapshot',
      ...commandsFrom(77),
    ],
    asked: '$5\r\nPSYNC\r\n$1\r\n?\r\n$2\r\n-1\r\n',
  },
  {
    name: 'a snapshot that ends with a mark',
    bytes: text(
      HANDSHAKE_REPLIES,
      `+FULLRESYNC ${ID} 0\r\n$EOF:${MARK}\r\n`,
      snapshot,
      MARK,
      COMMANDS,
    ),
    events: [
      'all from 0',
      'redis-ver=7.0.15',
      'string key',
      'end of the snapshot',
      ...commandsFrom(0),
    ],
    asked: '$5\r\nPSYNC\r\n$1\r\n?\r\n$2\r\n-1\r\n',
  },
  {
    name: 'the stream from a known position, under a new id',
    options: { from: { id: ID, offset: 500, database: 4 } },
    bytes: text(HANDSHAKE_REPLIES, `\n+CONTINUE ${OTHER_ID}\r\n`, COMMANDS),
    events: ['on from 500', ...commandsFrom(500)],
    asked: `$5\r\nPSYNC\r\n$40\r\n${ID}\r\n$3\r\n501\r\n`,
  },
  {
    name: 'the stream from now on, from a server that names no id',
    options: {
      from: 'now',
      username: 'me',
      password: 'secret',
      listeningPort: 7,
      announcedHost: 'h',
    },
    bytes: text(
      `+OK\r\n+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n$${INFO.length}\r\n${INFO}\r\n`,
      '+CONTINUE\r\n',
      COMMANDS,
    ),
    events: ['on from 1000', ...commandsFrom(1000)],
    asked: `$5\r\nPSYNC\r\n$40\r\n${ID}\r\n$4\r\n1001\r\n`,
  },
];

describe.each(cases)('$name', ({ options, bytes, events, asked }) => {
  it('is parsed the same wherever the input is split', () => {
    const whole = recordTranscript([bytes], options);
    expect(whole.events).toEqual(events);
    expect(whole.sent).toContain(asked);
    for (let at = 1; at < bytes.length; at++) {
      const cut = recordTranscript([bytes.subarray(0, at), bytes.subarray(at)], options, memory);
      expect(cut, `cut at ${at}`).toEqual(whole);
    }
    const single = Array.from(bytes, (_, at) => bytes.subarray(at, at + 1));
    expect(recordTranscript(single, options, memory)).toEqual(whole);
  });
});

it('acknowledges received commands automatically or manually', () => {
  const bytes = text(
    HANDSHAKE_REPLIES,
    `+CONTINUE ${ID}\r\n`,
    COMMANDS,
    '*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n',
  );
  const from = { id: ID, offset: 0 };
  const replica = recordTranscript([bytes], { from, acknowledge: 'received' });
  expect(replica.sent).toMatch(/REPLCONF\r\n\$3\r\nACK\r\n\$3\r\n102\r\n$/);
  expect(recordTranscript([bytes], { from }).sent).not.toContain('ACK');
});

const started = `${HANDSHAKE_REPLIES}+FULLRESYNC ${ID} 0\r\n`;

it.each([
  ['a wrong password', '-WRONGPASS invalid username-password pair\r\n', 'UNAUTHORIZED'],
  ['a missing password', '-NOAUTH Authentication required.\r\n', 'UNAUTHORIZED'],
  ['a server that loads', '-LOADING Redis is loading the dataset in memory\r\n', 'LOADING'],
  ['a server that cannot save', '-MISCONF Redis is configured to save\r\n', 'MISCONF'],
  [
    'a replica without its master',
    `${HANDSHAKE_REPLIES}-NOMASTERLINK Can't SYNC\r\n`,
    'NO_MASTER_LINK',
  ],
  ['another error', `${HANDSHAKE_REPLIES}\n-ERR unknown command 'PSYNC'\r\n`, 'REFUSED'],
  ['a server that fails to save', `${started}\n-ERR BGSAVE failed\r\n`, 'REFUSED'],
  ['no RESP', 'HTTP/1.1 400 Bad Request\r\n', 'MALFORMED'],
  ['an endless answer', `$${2 ** 30}\r\n${'x'.repeat(1_100_000)}`, 'MALFORMED'],
  ['another answer to PSYNC', `${HANDSHAKE_REPLIES}+OK\r\n`, 'MALFORMED'],
  ['an offset that is none', `${HANDSHAKE_REPLIES}+FULLRESYNC ${ID} -1\r\n`, 'MALFORMED'],
  ['a stream that was not asked for', `${HANDSHAKE_REPLIES}+CONTINUE ${ID}\r\n`, 'MALFORMED'],
  ['an endless line', `${HANDSHAKE_REPLIES}+${'x'.repeat(5000)}`, 'MALFORMED'],
  ['no snapshot', `${started}+OK\r\n`, 'MALFORMED'],
  [
    'a snapshot that is longer than announced',
    text(`${started}$${snapshot.length - 1}\r\n`, snapshot),
    'CORRUPT_SNAPSHOT',
  ],
  [
    'one that is shorter',
    text(`${started}$${snapshot.length + 1}\r\n`, snapshot),
    'CORRUPT_SNAPSHOT',
  ],
  [
    'one that is cut off by commands',
    text(`${started}$20\r\n`, snapshot.subarray(0, 20)),
    'CORRUPT_SNAPSHOT',
  ],
  ['another mark', text(`${started}$EOF:${MARK}\r\n`, snapshot, ID), 'CORRUPT_SNAPSHOT'],
])('rejects %s', (_, bytes, code) => {
  expect(() => recordTranscript([Buffer.from(bytes)])).toThrow(expect.objectContaining({ code }));
});

it.each([
  ['a command that is no array', 'SET a 1\r\n', 'MALFORMED'],
  ['a length that is none', '*1\r\n$x\r\n', 'MALFORMED'],
  ['a command above the limit', `*2\r\n$600\r\n${'x'.repeat(600)}\r\n$600\r\n`, 'LIMIT_EXCEEDED'],
])('rejects %s in the stream', (_, commands, code) => {
  const bytes = text(HANDSHAKE_REPLIES, `+CONTINUE ${ID}\r\n`, commands);
  const options = { from: { id: ID, offset: 0 }, limits: { commandBytesMax: 1000 } };
  expect(() => recordTranscript([bytes], options)).toThrow(expect.objectContaining({ code }));
});

it.each([
  ['no backlog', INFO.replace('active:1', 'active:0'), 'NO_BACKLOG'],
  ['no id', INFO.replace('replid', 'id'), 'MALFORMED'],
])('cannot join the stream of a server with %s', (_, info, code) => {
  const bytes = text(HANDSHAKE_REPLIES, `$${info.length}\r\n${info}\r\n`);
  expect(() => recordTranscript([bytes], { from: 'now' })).toThrow(
    expect.objectContaining({ code }),
  );
});

it.for(cases.slice(0, 2))(
  'passes on the raw bytes of $name, however they are split',
  ({ bytes }) => {
    for (let at = 0; at <= bytes.length; at++) {
      const raw: (string | Buffer)[] = [];
      const handlers: ReplicationStreamOptions = {
        onBytes: (chunk) => void raw.push(Buffer.from(chunk)),
        onSnapshotEnd: () => void raw.push('|'),
      };
      recordTranscript([bytes.subarray(0, at), bytes.subarray(at)], handlers, memory);
      expect(text(...raw)).toEqual(text(snapshot, '|', COMMANDS));
    }
  },
);

it('skips a large command, however it is split', () => {
  const large = `*3\r\n$3\r\nSET\r\n$0\r\n\r\n$40\r\n${'\r\n*1'.repeat(10)}\r\n`;
  const log = large + large + COMMANDS;
  const bytes = text(HANDSHAKE_REPLIES, '+CONTINUE\r\n', log);
  for (const size of [1, 2, 3, 7, 16]) {
    const pieces = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
      bytes.subarray(i * size, (i + 1) * size),
    );
    const raw: Buffer[] = [];
    const { events } = recordTranscript(pieces, {
      from: { id: ID, offset: 0 },
      skipLargeCommands: true,
      limits: { commandBytesMax: 30 },
      onBytes: (chunk) => void raw.push(Buffer.from(chunk)),
    });
    expect(events.slice(1)).toEqual(commandsFrom(2 * large.length));
    expect(text(...raw).toString()).toBe(log);
  }
});
