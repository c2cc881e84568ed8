import { invalidArgument } from './arguments.ts';
import { byteAt } from './byte-at.ts';
import { copyBytes } from './copy-bytes.ts';
import { RespProtocolError } from './errors.ts';
import { isHttpCommand, splitInline } from './inline.ts';
import { InputBuffer } from './input-buffer.ts';
import { DEFAULT_RESP_LIMITS, validateLimit, type RespLimits } from './limits.ts';
import { RequestScanner, UNBALANCED_QUOTES_TEXT } from './request-scanner.ts';
import { INCOMPLETE, MALFORMED } from './scan-result.ts';
import { rejectUnknownOptions } from './unknown-options.ts';

/** A command that a client sent. It shares no memory with the input. */
export interface Command {
  /** The name in upper case, such as `SET`. */
  readonly name: string;
  /** The arguments after the name. */
  readonly args: Buffer[];
}

/** Limits of {@link readCommands}. The defaults are those of Redis. */
export interface CommandLimits extends Partial<Omit<RespLimits, 'nestingDepthMax'>> {
  /** Maximum encoded size of one command in bytes. Default: 1 GiB. */
  readonly commandBytesMax?: number;
}

const { nestingDepthMax: _, ...REQUEST_LIMITS } = DEFAULT_RESP_LIMITS;
const DEFAULT_LIMITS = { ...REQUEST_LIMITS, commandBytesMax: 2 ** 30 };

/**
 * Reads multibulk and inline commands from a socket or any other source of bytes, in linear time however they are
 * split. It reads only as fast as the loop consumes.
 *
 * A Node.js stream stays open when the loop ends, so that you can send a last reply; close it yourself. Its errors are
 * thrown into the loop, and ignored afterwards.
 * @throws {@link RespProtocolError} from the loop, after all earlier commands, if the input is malformed, exceeds a
 * limit, ends within a command or is an HTTP request. Send it with `encodeReply` and close the connection.
 * @throws RangeError at once if a limit is unknown or invalid.
 */
export function readCommands(
  stream: AsyncIterable<Uint8Array>,
  limits: CommandLimits = {},
): AsyncGenerator<Command, void, undefined> {
  const source = new Object(stream);
  if (
    typeof stream !== 'object' ||
    ArrayBuffer.isView(source) ||
    !(Symbol.asyncIterator in source || Symbol.iterator in source)
  ) {
    throw invalidArgument('stream', 'a socket or another iterable of Buffers', stream);
  }
  rejectUnknownOptions(limits, DEFAULT_LIMITS);
  const { commandBytesMax = DEFAULT_LIMITS.commandBytesMax, ...scannerLimits } = limits;
  validateLimit('commandBytesMax', commandBytesMax);
  const scanner = new RequestScanner(scannerLimits);
  if (!isNodeStream(stream)) return parseCommands(stream, scanner, commandBytesMax);
  // Without a listener, a write to a client that has disconnected would crash the process.
  stream.on('error', () => undefined);
  return parseCommands(stream.iterator({ destroyOnReturn: false }), scanner, commandBytesMax);
}

/** The part of `stream.Readable` that is needed to read without destroying the stream. */
interface NodeStream {
  on(event: 'error', listener: () => void): unknown;
  iterator(options: { destroyOnReturn: boolean }): AsyncIterable<Uint8Array>;
}

function isNodeStream(stream: object): stream is NodeStream {
  return 'on' in stream && 'iterator' in stream;
}

async function* parseCommands(
  chunks: AsyncIterable<Uint8Array>,
  scanner: RequestScanner,
  commandBytesMax: number,
): AsyncGenerator<Command, void, undefined> {
  const input = new InputBuffer();
  let isPartial = false;
  for await (const chunk of chunks) {
    if (typeof chunk === 'string') throw new TypeError('expected bytes; do not call setEncoding()');
    input.append(chunk);
    while (input.end - input.start >= (isPartial ? scanner.neededBytes : 1)) {
      const { bytes, start, end } = input;
      let stop: number = isPartial
        ? scanner.resume(bytes, start, end, scanner.argsLeft, scanner.resumeOffset)
        : 0;
      if (stop >= 0) stop = scanner.scan(bytes, start, end);
      if (stop === MALFORMED) throw new RespProtocolError('INVALID_REQUEST', scanner.errorText);
      isPartial = stop === INCOMPLETE;
      if ((isPartial ? scanner.neededBytes : stop - start) > commandBytesMax) {
        const message = `Protocol error: command is larger than ${commandBytesMax} bytes`;
        throw new RespProtocolError('COMMAND_TOO_LONG', message);
      }
      if (isPartial) break;
      const command = copyCommand(scanner, bytes, start, stop);
      input.consume(stop);
      if (command !== null) yield command;
    }
  }
  if (isPartial) {
    throw new RespProtocolError('INVALID_REQUEST', 'Protocol error: input ended within a command');
  }
}

/** Copies the frame that was just scanned. Returns `null` for an empty one. */
function copyCommand(
  { isInline, argc, argStart, argEnd }: RequestScanner,
  bytes: Buffer,
  start: number,
  stop: number,
): Command | null {
  const args = isInline ? splitInline(bytes, start, stop) : [];
  if (args === null) throw new RespProtocolError('INVALID_REQUEST', UNBALANCED_QUOTES_TEXT);
  if (!isInline)
    for (let i = 0; i < argc; i++) args.push(copyBytes(bytes, argStart[i] ?? 0, argEnd[i] ?? 0));
  const name = args.shift();
  if (name === undefined) return null;
  if (isHttpCommand(name)) {
    throw new RespProtocolError('INVALID_REQUEST', 'Protocol error: this port does not serve HTTP');
  }
  // Like Redis, folds only ASCII letters.
  for (let i = 0; i < name.length; i++) {
    const byte = byteAt(name, i);
    if (byte >= 0x61 && byte <= 0x7a) name[i] = byte - 0x20;
  }
  return { name: name.toString(), args };
}
