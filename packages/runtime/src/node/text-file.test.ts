import { Buffer } from 'node:buffer';
import { tmpdir } from 'node:os';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { decodeText, readTextFile, readTextStream } from './text-file.ts';

it('drops a byte order mark, and reads the line endings of every system', () => {
  expect(decodeText(Buffer.from('\uFEFFä\r\nb\rc\n\uFFFD'), 'file')).toBe('ä\nb\nc\n\uFFFD');
});

it.each([
  [Buffer.from('\uFEFFa\r\n', 'utf16le'), 1],
  [Buffer.from('a\r\n', 'utf16le'), 1],
  [Buffer.concat([Buffer.from('old\n'), Buffer.from('new\r\n', 'utf16le')]), 2],
  [Buffer.from('a\r\n\r\ngrün\r\n', 'latin1'), 3],
])('names the first line that is not UTF-8 (%#)', (bytes, line) => {
  expect(() => decodeText(bytes, 'file')).toThrow(`file, line ${line}: not UTF-8 text`);
});

it('stops at the limit, even if the input has no end', async () => {
  expect(() => readTextFile('/dev/zero')).toThrow('/dev/zero is larger than the limit of 4 MiB');
  const endless = new Readable({ read: () => void endless.push('y\n') });
  await expect(readTextStream(endless, 'stdin', 1024)).rejects.toThrow('limit of 1 KiB');
  const halves = [Buffer.of(0xc3), Buffer.of(0xa4)];
  expect(await readTextStream(Readable.from(halves), 'stdin', 2)).toBe('ä');
});

it('names a file that it cannot read', () => {
  expect(() => readTextFile(tmpdir())).toThrow(`cannot read ${tmpdir()}: it is a directory`);
});
