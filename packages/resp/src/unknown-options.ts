import { invalidArgument } from './arguments.ts';

/** Throws a RangeError that lists the valid names if an option is misspelled. `undefined` counts as not set. */
export function rejectUnknownOptions(options: object, known: object): void {
  if (typeof options !== 'object' || options === null)
    throw invalidArgument('options', 'an object', options);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || Object.hasOwn(known, name)) continue;
    const message = `unknown option ${JSON.stringify(name)}, expected one of ${Object.keys(known).join(', ')}`;
    throw invalidOption(message);
  }
}

export function invalidOption(message: string): RangeError {
  return Object.assign(new RangeError(message), { code: 'INVALID_OPTION' });
}
