import { isWritingScript } from '@undermoon/commands';
import type { Command, ProxyPlugin } from '../api/plugin.ts';
import { check, checkOptionNames, isStringArray } from './check-options.ts';

const READ_CATEGORIES: ReadonlySet<string> = new Set(['@read', '@connection', '@transaction']);
/** Commands outside those categories that change no data and no configuration. */
const HARMLESS: readonly string[] = [
  'eval_ro evalsha_ro fcall_ro script|exists script|load function|list',
  'subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe pubsub',
  'cluster|info cluster|keyslot cluster|myid cluster|nodes cluster|shards cluster|slots',
  'acl|whoami info lastsave role time',
].flatMap((line) => line.split(' '));

/** Options for {@link readOnly}. */
export interface ReadOnlyOptions {
  /** More commands to allow, such as `publish`, `config|get` or a module command without the `@read` category. */
  readonly allow?: readonly string[] | undefined;
}

/**
 * Creates a plugin that allows only commands that are known to change nothing, and rejects all others with NOPERM. It
 * rewrites EVAL, EVALSHA and FCALL to their `_RO` forms, so the server rejects a script's writes. Put it after any
 * plugin that rewrites commands.
 * @throws ProxyError INVALID_OPTION.
 */
export function readOnly(options: ReadOnlyOptions = {}): ProxyPlugin {
  checkOptionNames('readOnly', options, { allow: 0 });
  const { allow = [] } = options;
  check('readOnly', isStringArray(allow), 'allow must be an array of command names');
  const allowed = new Set([...HARMLESS, ...allow.map((name) => name.toLowerCase())]);
  return {
    name: 'read-only',
    onCommand(command) {
      const { name } = command;
      // Allowing a container, such as `pubsub`, allows all its subcommands.
      if (isRead(command) || allowed.has(name) || allowed.has(name.replace(/\|.*/s, ''))) return;
      if (isWritingScript(name)) return { rewrite: [`${name}_ro`, ...command.args] };
      return { error: `NOPERM the '${name}' command is not allowed on this read-only proxy` };
    },
  };
}

function isRead({ categories }: Command): boolean {
  if (categories.includes('@write') || categories.includes('@admin')) return false;
  return categories.some((category) => READ_CATEGORIES.has(category));
}
