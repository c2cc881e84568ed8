// Rewrites a script call so that the proxy's own Lua code runs in front of the script. A call can get up to three such
// wrappers of several kilobytes each: for its namespace, for its user and for the slots of its server.
//
// EVALSHA stays a call by digest. The proxy computes that from the wrapped source, so it cannot stand for code without the
// wrapper. Every other call carries its source, because its client does not expect NOSCRIPT.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, isScriptCall } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { findCodeStart } from '../../lua/script-sandbox.ts';
import { type Block, LINE_BYTES_MAX } from '../../protocol/block-pool.ts';
import type { Span } from '../../request/client.ts';
import { readScriptName } from '../../lua/script-name.ts';
import type { Client } from '../../request/context.ts';

const ARRAY_MARKER = 0x2a;
const BULK_MARKER = 0x24;
const CRLF = Buffer.from('\r\n');
/** Room for the header of the array, the name of the command and the framing of two more arguments. */
const OVERHEAD_BYTES = 6 * LINE_BYTES_MAX;

/** A command that runs a script or a function, and the scanner that is positioned on it. */
export interface ScannedCall {
  readonly scanner: RequestScanner;
  readonly span: Span;
  readonly id: number;
}

/** The digest of a wrapped script, or its two parts. */
export type WrappedScript = string | { readonly wrapper: Buffer; readonly source: Buffer };

/** Wraps the `source` of a call, and returns the form in which to send it. */
export function wrapSource(
  { context, session }: Client,
  { scanner, span, id }: ScannedCall,
  wrapper: Buffer,
  source: Buffer,
): WrappedScript {
  // NOSCRIPT would fail only a part of a transaction.
  if (!isScriptCall(id) || session.transaction !== null) return { wrapper, source };
  const digest = readScriptName(span.bytes, scanner);
  return context.scripts.getWrappedDigest(digest, wrapper) ?? { wrapper, source };
}

/**
 * Copies a call with another script, and with the wrapper's `argument` appended.
 * The caller must release the result.
 */
export function encodeWrappedCall(
  { context }: Client,
  { scanner, span, id }: ScannedCall,
  script: WrappedScript,
  argument: string | null,
): Block {
  const isDigest = typeof script === 'string';
  const scriptBytes = isDigest ? script.length : script.wrapper.length + script.source.length;
  const restStart = (scanner.argEnd[1] ?? 0) + CRLF.length;
  // A UTF-16 code unit takes at most three bytes.
  const size = OVERHEAD_BYTES + scriptBytes + 3 * (argument?.length ?? 0) + span.end - restStart;
  const out = context.loop.arena.blocks.acquire(size);
  out.appendLine(ARRAY_MARKER, scanner.argc + (argument === null ? 0 : 1));
  const isReadOnly =
    id === COMMAND_ID.EVAL_RO || id === COMMAND_ID.EVALSHA_RO || id === COMMAND_ID.FCALL_RO;
  if (isDigest) {
    appendText(out, isReadOnly ? 'EVALSHA_RO' : 'EVALSHA');
    appendText(out, script);
  } else {
    const { wrapper, source } = script;
    const codeStart = findCodeStart(source);
    appendText(out, isReadOnly ? 'EVAL_RO' : 'EVAL');
    out.appendLine(BULK_MARKER, scriptBytes);
    out.append(source, 0, codeStart);
    out.append(wrapper, 0, wrapper.length);
    out.append(source, codeStart, source.length);
    out.append(CRLF, 0, CRLF.length);
  }
  out.append(span.bytes, restStart, span.end);
  if (argument !== null) appendText(out, argument);
  return out;
}

/** Appends a bulk string. For short ASCII text, a loop is faster than a native call. */
function appendText(out: Block, text: string): void {
  const size = Buffer.byteLength(text);
  out.appendLine(BULK_MARKER, size);
  const { bytes, end } = out;
  if (size === text.length) for (let i = 0; i < size; i++) bytes[end + i] = text.charCodeAt(i);
  else bytes.write(text, end);
  out.end += size;
  out.append(CRLF, 0, CRLF.length);
}
