// Removes passwords from commands before the proxy keeps or shows them, as in the slow log.
import { Buffer } from 'node:buffer';
import { REDACTED_ARGUMENT } from '@undermoon/cluster-meta';
import { COMMAND_NAMES, getArgViews, lookupCommand } from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';

/** Checks whether an argument is a credential. `read` returns any argument in lower case. */
type SecretRule = (index: number, read: (index: number) => string) => boolean;

const REDACTED = new TextEncoder().encode(REDACTED_ARGUMENT);
const SENSITIVE_PARAMETER = /pass|auth|user|secret|token/;
/** Longer arguments are neither command names nor options. */
const NAME_BYTES_MAX = 64;
/** UMFORWARD and its number of hops. */
const FORWARD_ARGS = 2;

/** The rule of each command that can contain credentials, by lower-case name. Index 0 is the command name. */
const SECRET_RULES: ReadonlyMap<string, SecretRule> = new Map<string, SecretRule>([
  ['auth', (i) => i > 0],
  ['hello', (i, read) => read(i - 1) === 'auth' || read(i - 2) === 'auth'],
  ['migrate', (i, read) => /^auth2?$/.test(read(i - 1)) || read(i - 2) === 'auth2'],
  ['acl', (i, read) => i > 1 && /^(?:setuser|dryrun)$/.test(read(1))],
  ['config', (i, read) => i > 2 && read(1) === 'set' && SENSITIVE_PARAMETER.test(read(i - 1))],
  ['sentinel', (i, read) => i > 2 && /^(?:set|config)$/.test(read(1))],
  ['umctl', (i) => i > 1],
]);

/** Whether a command may contain credentials, by command ID. */
const HAS_RULE = COMMAND_NAMES.map((name) => SECRET_RULES.has(name) || name === 'umforward');
/** Commands with a rule but no entry in the command table have no ID, so the lengths of their names stand in. */
const UNLISTED_NAME_LENGTHS = new Set(
  [...SECRET_RULES.keys()].flatMap((name) => (COMMAND_NAMES.includes(name) ? [] : name.length)),
);
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

/** Returns the arguments of a command with its credentials replaced, or `args` itself if it has none. */
export function redactArguments(args: readonly Uint8Array[]): readonly Uint8Array[] {
  const readName = (index: number): string =>
    Buffer.from(args[index]?.subarray(0, NAME_BYTES_MAX) ?? [])
      .toString('latin1')
      .toLowerCase();
  // Another proxy wraps a client's command in UMFORWARD. The rule is that of the command inside.
  let start = 0;
  while (readName(start) === 'umforward') start += FORWARD_ARGS;
  const rule = SECRET_RULES.get(readName(start));
  if (rule === undefined) return args;
  const read = (index: number): string => readName(start + index);
  const shown = args.map((arg, i) => (i > start && rule(i - start, read) ? REDACTED : arg));
  return shown.includes(REDACTED) ? shown : args;
}

/** Copies a client's input as Latin-1 text without credentials. Inline commands and anything malformed are left out. */
export function redactInput(bytes: Buffer): string {
  let text = '';
  // The input before `copied` is done. Commands without credentials are copied together, from there up to `pos`.
  let copied = 0;
  let pos = 0;
  for (let end = 0; pos < bytes.length; pos = end) {
    end = scanner.scan(bytes, pos, bytes.length);
    if (end < 0) break;
    if (!scanner.isInline && !mayHaveCredentials(bytes)) continue;
    text += bytes.toString('latin1', copied, pos);
    copied = end;
    if (scanner.isInline) continue;
    text += encodeCommand(redactArguments(getArgViews(scanner, bytes))).toString('latin1');
  }
  return text + bytes.toString('latin1', copied, pos);
}

/** Checks the scanned command without allocating, because every batch is kept while a server is overloaded. */
function mayHaveCredentials(bytes: Buffer): boolean {
  if (scanner.argc === 0) return false;
  const start = scanner.argStart[0] ?? 0;
  const end = scanner.argEnd[0] ?? 0;
  return HAS_RULE[lookupCommand(bytes, start, end)] ?? UNLISTED_NAME_LENGTHS.has(end - start);
}
