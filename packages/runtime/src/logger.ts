import type { Clock } from './clock.ts';

/** Keys that the commands write on every log line. A field of the same name would be a duplicate JSON key. */
export type ReservedLogKey = 'level' | 'time' | 'pid' | 'hostname' | 'program' | 'msg';

/** Structured fields of a log message. They must never contain secrets or user data. */
export type LogFields = Readonly<Record<string, unknown> & Partial<Record<ReservedLogKey, never>>>;

/**
 * A structured logger, compatible with pino. Messages are constant strings; variable data goes into the fields.
 * Loggers that take the message first, such as winston's and Nest's, need a wrapper that swaps the arguments.
 */
export interface Logger {
  /** Logs details for troubleshooting. */
  debug(fields: LogFields, message: string): void;
  /** Logs a normal event. */
  info(fields: LogFields, message: string): void;
  /** Logs a problem that may need attention. */
  warn(fields: LogFields, message: string): void;
  /** Logs a failure. */
  error(fields: LogFields, message: string): void;
}

/** A logger that discards everything. It is the default in all undermoon libraries. */
export const silentLogger: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
};

/**
 * Validates a `logger` option.
 * @returns An error message, or `null` if the value is a {@link Logger} or is not set.
 */
export function findLoggerError(logger: unknown): string | null {
  const isValid = Object.keys(silentLogger).every(
    (level) => typeof Reflect.get(new Object(logger ?? silentLogger), level) === 'function',
  );
  return isValid
    ? null
    : 'logger: expected an object with debug, info, warn and error methods, such as console or pino(). Wrap any other logger in methods that take (fields, message)';
}

/** What a component needs to log its states, and how long they last. */
export interface LogOptions {
  readonly clock: Clock;
  readonly logger: Logger;
}
