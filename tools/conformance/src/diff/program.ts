import { encodeCommand } from '@undermoon/resp';
import type { ReplyRule } from './reply-rules.ts';

/** Number of client connections on each side. */
export const CONNECTIONS = 3;

/** An encoded request. */
export interface Request {
  readonly bytes: Buffer;
  /** The request in redis-cli syntax. */
  readonly text: string;
}

/** A reply that is expected on a connection. */
export interface ExpectedReply {
  readonly connection: number;
  readonly rule: ReplyRule;
}

/** Requests sent in one write, and the replies to await before the next step. */
export interface Step {
  readonly connection: number;
  readonly requests: readonly Request[];
  readonly replies: readonly ExpectedReply[];
  /** The request may block. The next step starts once it is blocked or has a reply. */
  readonly isBlocking: boolean;
}

/** A self-contained group of steps. Removing a unit leaves a valid program. */
export interface Unit {
  readonly steps: readonly Step[];
  /** The commands that the unit uses, for coverage. */
  readonly names: readonly string[];
  /** The connection that the server closes at the end, or `null` if none. */
  readonly closes: number | null;
  /** The unit may remove different expired keys on each side, so both are swept afterwards. */
  readonly isSweptAfter?: boolean;
}

/** Units sent in sequence. Adjacent single-step units on the same connection are pipelined. */
export interface Batch {
  readonly units: readonly Unit[];
  /** Seeds the positions at which writes to the proxy are split. */
  readonly cutSeed: number;
}

/** Commands that touch random keys, scan only one of several servers, or that the proxy implements with a scan. */
const SWEPT_AFTER: ReadonlySet<string> = new Set([
  'info',
  'randomkey',
  'scan',
  'cluster|countkeysinslot',
  'cluster|getkeysinslot',
]);

/** Returns `true` if these commands can leave the two sides with different expired keys. */
export function needsSweep(names: readonly string[]): boolean {
  return names.some((name) => SWEPT_AFTER.has(name));
}

/** Encodes a request as RESP, or as an inline command with quoted arguments. */
export function createRequest(args: readonly Buffer[], isInline: boolean): Request {
  const text = args.map(quote).join(' ');
  if (!isInline) return { bytes: encodeCommand(args), text };
  return { bytes: Buffer.from(`${text}\r\n`), text: `${text}   (inline)` };
}

/** Wraps arbitrary bytes, for testing malformed input. */
export function rawRequest(bytes: string): Request {
  return { bytes: Buffer.from(bytes, 'latin1'), text: `raw bytes ${JSON.stringify(bytes)}` };
}

/** A unit of one request and one reply. */
export function createSingleUnit(
  connection: number,
  request: Request,
  rule: ReplyRule,
  names: readonly string[],
): Unit {
  const step = {
    connection,
    requests: [request],
    replies: [{ connection, rule }],
    isBlocking: false,
  };
  return { steps: [step], names, closes: null, isSweptAfter: needsSweep(names) };
}

/** Formats a program as one line per request, for replaying by hand. */
export function formatProgram(batches: readonly Batch[]): string[] {
  return batches.flatMap(({ units }) =>
    units.flatMap(({ steps }) =>
      steps.flatMap((step) =>
        step.requests.map(({ text }) => `[${step.connection}] ${elide(text)}`),
      ),
    ),
  );
}

const TEXT_CHARS_MAX = 600;

/** Elides the middle of a long text. */
function elide(text: string): string {
  if (text.length <= TEXT_CHARS_MAX) return text;
  return `${text.slice(0, TEXT_CHARS_MAX - 100)} … (${text.length} characters) … ${text.slice(-60)}`;
}

function quote(arg: Buffer): string {
  const text = arg.toString('latin1');
  if (/^[\w.:*{}[(+^$?=~<>|@%-]+$/.test(text)) return text;
  const escaped = text.replaceAll(/["\\]|[^ -~]/g, (character) => {
    if (character === '"' || character === '\\') return `\\${character}`;
    return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
  });
  return `"${escaped}"`;
}
