import { PassThrough } from 'node:stream';
import { expect, it, vi } from 'vitest';
import { encodeCommand } from './encode-command.ts';
import { readCommands, type Command } from './read-commands.ts';
import { RequestScanner } from './request-scanner.ts';

/** Yields the input in one reused buffer. */
async function* split(input: string | Buffer, size: number): AsyncGenerator<Buffer> {
  const bytes = Buffer.from(input);
  const chunk = Buffer.alloc(size);
  for (let at = 0; at < bytes.length; at += size) yield chunk.subarray(0, bytes.copy(chunk, 0, at));
}

async function collect(commands: AsyncIterable<Command>): Promise<string[][]> {
  const all: Command[] = [];
  for await (const command of commands) all.push(command);
  return all.map(({ name, args }) => [name, ...args.map(String)]);
}

it('reads multibulk and inline commands at every chunk size', async () => {
  const input = '*2\r\n$3\r\nget\r\n$4\r\na\r\nb\r\n\r\n*0\r\nEcho "x y"\n*1\r\n$4\r\nPING\r\n';
  for (let size = 1; size <= input.length; size++) {
    expect(await collect(readCommands(split(input, size)))).toEqual([
      ['GET', 'a\r\nb'],
      ['ECHO', 'x y'],
      ['PING'],
    ]);
  }
});

it.each([
  ['*1\r\n+a\r\n', "expected '$', got '+'"],
  ['ECHO "a\r\n', 'unbalanced quotes'],
  ['POST / HTTP/1.1\r\n', 'does not serve HTTP'],
  ['*1\r\n$4\r\nPI', 'ended within a command'],
  ['*1\r\n$101\r\n', 'invalid bulk length'],
  ['*1\r\n$99\r\n', 'larger than 50 bytes'],
  [`ECHO ${'a'.repeat(50)}\r\n`, 'larger than 50 bytes'],
])('rejects %j after the commands before it', async (input, message) => {
  for (const size of [1, 1000]) {
    const limits = { bulkBytesMax: 100, commandBytesMax: 50 };
    const commands = readCommands(split(`PING\r\n${input}`, size), limits);
    expect((await commands.next()).value).toEqual({ name: 'PING', args: [] });
    await expect(commands.next()).rejects.toThrow(message);
  }
});

it('does not rescan a fragmented command for each chunk', async () => {
  using scan = vi.spyOn(RequestScanner.prototype, 'scan');
  const args = Array.from({ length: 20_000 }, () => 'A');
  expect(await collect(readCommands(split(encodeCommand(args), 100)))).toEqual([args]);
  expect(scan).toHaveBeenCalledTimes(2);
});

it('leaves a stream open for the error reply', async () => {
  const stream = new PassThrough();
  stream.write('*x\r\n');
  await expect(collect(readCommands(stream))).rejects.toThrow('invalid multibulk length');
  expect(stream.destroyed).toBe(false);
});

it('rejects an unknown limit', () => {
  const limits = { bulkBytesMax: 1, commandBytes: 1 };
  expect(() => readCommands(split('', 1), limits)).toThrow(/"commandBytes".*commandBytesMax/);
});
