import type { ProxyPlugin } from '../api/plugin.ts';
import { check, checkOptionNames, isStringArray } from './check-options.ts';

const SCRIPTS = ['eval', 'eval_ro', 'evalsha', 'evalsha_ro', 'fcall', 'fcall_ro'];

/** Options for {@link denyCommands}. */
export interface DenyCommandsOptions {
  /** Lets clients run scripts and functions, although these can call the denied commands. Default: false. */
  readonly allowScripts?: boolean | undefined;
}

/**
 * Creates a plugin that rejects commands with NOPERM. It also rejects EVAL, EVALSHA, FCALL and their `_RO` forms,
 * because plugins do not see the commands that a script runs.
 * @param commands Names and categories, as in `ProxyPlugin.match`. The proxy rejects unknown ones when it starts.
 * @throws ProxyError INVALID_OPTION.
 */
export function denyCommands(
  commands: readonly string[],
  options: DenyCommandsOptions = {},
): ProxyPlugin {
  check('denyCommands', isStringArray(commands), 'expected an array of command names');
  checkOptionNames('denyCommands', options, { allowScripts: 0 });
  const { allowScripts = false } = options;
  check('denyCommands', typeof allowScripts === 'boolean', 'allowScripts must be a boolean');
  const reason = ', because a script could run the commands that it denies (see allowScripts)';
  const isImplied = (name: string): boolean =>
    !allowScripts &&
    SCRIPTS.includes(name) &&
    !commands.some((each) => each.toLowerCase() === name);
  return {
    name: 'deny-commands',
    match: allowScripts ? commands : [...commands, ...SCRIPTS],
    onCommand: ({ name }) => ({
      error: `NOPERM the '${name}' command is disabled on this proxy${isImplied(name) ? reason : ''}`,
    }),
  };
}
