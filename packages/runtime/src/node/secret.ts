import { Buffer } from 'node:buffer';
import { type Logger, silentLogger } from '../logger.ts';
import { rejectUnknownOptions } from '../nearest.ts';
import { invalidOption } from '../invalid-option.ts';
import { ReloadingFiles } from './reloading-files.ts';
import { readTextFile } from './text-file.ts';
import { parseSecretLines, SECRETS_BYTES_MAX } from '../secret-lines.ts';

/** A password or token, or the path of a file that contains one per line. */
export type SecretSource = string | { readonly file: string };

/**
 * A password or token that can be rotated without a restart. The first one in its file is sent to others, and every
 * one is accepted from them. Changes to the file apply within a second. The value appears in neither JSON nor
 * `util.inspect`.
 */
export class Secret {
  readonly #lines: { readonly value: readonly string[] };

  /**
   * Throws if the file is unreadable, empty or invalid. If that happens on a reload, it is logged and the secret is kept.
   * @param check Throws if a value is not acceptable, with the same consequences.
   */
  constructor(
    source: SecretSource,
    logger: Logger = silentLogger,
    check?: (value: string) => void,
  ) {
    const accept = (values: readonly string[]): readonly string[] => {
      for (const value of values) check?.(value);
      return values;
    };
    if (typeof source !== 'string') rejectUnknownOptions(source, { file: 0 });
    this.#lines =
      typeof source === 'string'
        ? { value: accept([source]) }
        : new ReloadingFiles(
            [source.file],
            ([text = '']) => accept(parseSecretLines(text, source.file)),
            logger,
            (file) => readTextFile(file, SECRETS_BYTES_MAX),
          );
  }

  /** The value to send. */
  get current(): string {
    return this.all[0] ?? '';
  }

  /** The values to accept, starting with `current`. The array is replaced, never modified, when the file changes. */
  get all(): readonly string[] {
    return this.#lines.value;
  }

  /** Checks a password or token. The time reveals neither a common prefix nor which value matched. */
  matches(given: string | Uint8Array): boolean {
    const bytes = typeof given === 'string' ? Buffer.from(given) : given;
    return this.all.filter((secret) => equalsInConstantTime(bytes, secret)).length > 0;
  }
}

const CONTROL_PASSWORD_LENGTH_MIN = 12;

/**
 * Loads `control_password`. Logins with it are never delayed, so only its length protects it against guessing.
 * Throws INVALID_OPTION if it has fewer than 12 characters.
 */
export function loadControlPassword(source: SecretSource, logger?: Logger): Secret {
  return new Secret(source, logger, ({ length }) => {
    if (length >= CONTROL_PASSWORD_LENGTH_MIN) return;
    throw invalidOption(
      `control_password must have at least ${CONTROL_PASSWORD_LENGTH_MIN} characters; generate one with "openssl rand -hex 24"`,
    );
  });
}

/** The time depends only on the length of the secret, so a guess of many megabytes cannot block the event loop. */
function equalsInConstantTime(given: Uint8Array, secret: string): boolean {
  const expected = Buffer.from(secret);
  let difference = given.length ^ expected.length;
  for (let i = 0; i < expected.length; i++) {
    difference |= (given[i % Math.max(1, given.length)] ?? 0) ^ (expected[i] ?? 0);
  }
  return difference === 0;
}
