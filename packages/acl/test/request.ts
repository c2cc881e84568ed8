import { type CommandFrame, resolveCommand } from '@undermoon/commands';

/** Lays out a command as a request scanner does. */
export function createRequest(args: readonly string[]): {
  readonly id: number;
  readonly bytes: Buffer;
  readonly frame: CommandFrame;
} {
  const bytes = Buffer.from(args.join(''));
  let end = 0;
  const argEnd = Int32Array.from(args, (arg) => (end += Buffer.byteLength(arg)));
  const frame = { argc: args.length, argStart: Int32Array.of(0, ...argEnd), argEnd };
  return { id: resolveCommand(bytes, frame), bytes, frame };
}
