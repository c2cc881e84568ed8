import { Buffer } from 'node:buffer';

const REDACTED = new TextEncoder().encode('(redacted)');
const SENSITIVE_PARAMETER = /pass|auth|user|secret|token/;
/** Longer arguments are neither command names nor options. */
const NAME_BYTES_MAX = 64;

/** Returns the arguments of a command with its credentials replaced, for the slow log and MONITOR. */
export function redactArguments(args: readonly Uint8Array[]): readonly Uint8Array[] {
  const readName = (index: number): string =>
    Buffer.from(args[index]?.subarray(0, NAME_BYTES_MAX) ?? [])
      .toString('latin1')
      .toLowerCase();
  const redact = (isSecret: (index: number) => boolean): readonly Uint8Array[] =>
    args.map((arg, index) => (isSecret(index) ? REDACTED : arg));
  switch (readName(0)) {
    case 'auth':
      return redact((index) => index > 0);
    case 'hello':
      return redact((index) => readName(index - 1) === 'auth' || readName(index - 2) === 'auth');
    case 'migrate':
      return redact(
        (index) => /^auth2?$/.test(readName(index - 1)) || readName(index - 2) === 'auth2',
      );
    case 'acl':
      return /^(?:setuser|dryrun)$/.test(readName(1)) ? redact((index) => index > 1) : args;
    case 'config':
      return readName(1) === 'set'
        ? redact((index) => index > 2 && SENSITIVE_PARAMETER.test(readName(index - 1)))
        : args;
    default:
      return args;
  }
}
