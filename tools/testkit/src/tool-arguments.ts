const USAGE_EXIT_CODE = 2;

/**
 * Parses a tool's command line. `--help` prints the usage and exits with code 0. If `parse` throws a `parseArgs`
 * error, prints the reason and the usage and exits with code 2.
 */
export function parseToolArguments<T>(usage: string, parse: (args: string[]) => T): T {
  // pnpm passes the `--` of `pnpm TOOL -- --seed 1` through.
  const args = process.argv.slice(2).filter((arg) => arg !== '--');
  if (args.includes('--help') || args.includes('-h')) {
    console.info(usage);
    process.exit(0);
  }
  try {
    return parse(args);
  } catch (error) {
    if (!(error instanceof TypeError) || !isParseArgsError(error)) throw error;
    // Keep only the first sentence. The rest is a hint about arguments that start with a dash.
    return exitWithUsage(usage, error.message.split('. ')[0] ?? error.message);
  }
}

/** Prints the reason and the usage, and exits with code 2. */
export function exitWithUsage(usage: string, reason: string): never {
  console.error(`${reason}\n${usage}`);
  process.exit(USAGE_EXIT_CODE);
}

/** Constraints on a numeric option. */
export interface NumberBounds {
  readonly isInteger: boolean;
  /** Lower bound: inclusive for integers, exclusive otherwise. */
  readonly min: number;
}

/** Parses a numeric option. Exits through `exitWithUsage` if the value is invalid. */
export function numberArgument(
  usage: string,
  name: string,
  text: string,
  { isInteger, min }: NumberBounds,
): number {
  const value = text.trim() === '' ? Number.NaN : Number(text);
  if (isInteger ? Number.isSafeInteger(value) && value >= min : value > min) return value;
  const expected = isInteger ? `an integer of at least ${min}` : `a number above ${min}`;
  return exitWithUsage(usage, `--${name}: expected ${expected}, got ${JSON.stringify(text)}`);
}

function isParseArgsError(error: TypeError): boolean {
  return 'code' in error && String(error.code).startsWith('ERR_PARSE_ARGS_');
}

/** Exit code of a tool that cannot run on this machine. The long test tier reports it as skipped, not as passed. */
export const SKIPPED_EXIT_CODE = 77;
