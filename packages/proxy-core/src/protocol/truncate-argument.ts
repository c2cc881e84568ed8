import { Buffer } from 'node:buffer';
import type { CommandFrame } from '@undermoon/commands';

/** The same limits as in Redis. */
const ARGUMENTS_MAX = 32;
const ARGUMENT_BYTES_MAX = 128;

/**
 * Copies an argument for a log entry, shortened as in the slow log of Redis. The copy has its own memory,
 * because a view of a larger buffer would be retained, and cloned between threads, in full.
 */
export function truncateArgument(bytes: Uint8Array, lengthMax: number): Uint8Array {
  const over = bytes.length - lengthMax;
  if (over <= 0) return new Uint8Array(bytes);
  const note = Buffer.from(`... (${over} more bytes)`);
  return new Uint8Array(Buffer.concat([bytes.subarray(0, lengthMax), note]));
}

/** Copies the arguments of a command, truncated for the slow log. */
export function truncateArguments(bytes: Uint8Array, frame: CommandFrame): readonly Uint8Array[] {
  const { argc } = frame;
  const count = argc > ARGUMENTS_MAX ? ARGUMENTS_MAX - 1 : argc;
  const args = Array.from({ length: count }, (_, i) =>
    truncateArgument(
      bytes.subarray(frame.argStart[i] ?? 0, frame.argEnd[i] ?? 0),
      ARGUMENT_BYTES_MAX,
    ),
  );
  if (argc > count) args.push(new TextEncoder().encode(`... (${argc - count} more arguments)`));
  return args;
}
