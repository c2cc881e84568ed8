import type { Command } from '../command-line.ts';

type Loader = () => Promise<Command | readonly Command[]>;

/** Each module with the first words of its commands, in the order of the help text. */
const MODULES: readonly (readonly [words: readonly string[], load: Loader])[] = [
  [['up', 'local'], async () => (await import('./up.ts')).UP_COMMANDS],
  [['init', 'join', 'machine'], async () => (await import('./machine.ts')).MACHINE_COMMANDS],
  [['status'], async () => (await import('./status.ts')).STATUS_COMMAND],
  [['events'], async () => (await import('./events.ts')).EVENTS_COMMAND],
  [['audit'], async () => (await import('./events.ts')).AUDIT_COMMAND],
  [['top'], async () => (await import('./top.ts')).TOP_COMMAND],
  [['doctor'], async () => (await import('./doctor.ts')).DOCTOR_COMMAND],
  [['hotkeys', 'bigkeys', 'slowlog'], async () => (await import('./keys.ts')).KEY_COMMANDS],
  [['cluster'], async () => (await import('./cluster.ts')).CLUSTER_COMMANDS],
  [['cluster'], async () => (await import('./scale.ts')).SCALE_COMMANDS],
  [['cluster'], async () => (await import('./config.ts')).CONFIG_COMMANDS],
  [['cluster'], async () => (await import('./prefix.ts')).PREFIX_COMMANDS],
  [['user'], async () => (await import('./user.ts')).USER_COMMANDS],
  [['import'], async () => (await import('./import.ts')).IMPORT_COMMAND],
  [['backup'], async () => (await import('./backup.ts')).BACKUP_COMMANDS],
  [['standby'], async () => (await import('./standby.ts')).STANDBY_COMMANDS],
  [['proxy'], async () => (await import('./proxy.ts')).PROXY_COMMANDS],
  [
    ['proxy', 'forget', 'recover'],
    async () => (await import('./maintenance.ts')).MAINTENANCE_COMMANDS,
  ],
  [['metadata'], async () => (await import('./metadata.ts')).METADATA_COMMANDS],
  [['token'], async () => (await import('./token.ts')).TOKEN_COMMANDS],
  [['upgrade'], async () => (await import('./upgrade.ts')).UPGRADE_COMMAND],
  [
    ['completion'],
    async () => (await import('./completion.ts')).createCompletionCommand(loadCommands),
  ],
];

/** Loads the modules with commands that start with `word`. If there are none, it loads all, for help and suggestions. */
export async function loadCommands(word = ''): Promise<Command[]> {
  const matches = MODULES.filter(([words]) => words.includes(word));
  const loading = (matches.length > 0 ? matches : MODULES).map(([, load]) => load());
  return (await Promise.all(loading)).flat();
}
