import type { Command } from '../command-line.ts';
import { CLUSTER_COMMANDS } from './cluster.ts';
import { createCompletionCommand } from './completion.ts';
import { CONFIG_COMMAND } from './config.ts';
import { EVENTS_COMMAND } from './events.ts';
import { DOCTOR_COMMAND } from './doctor.ts';
import { IMPORT_COMMAND } from './import.ts';
import { KEY_COMMANDS } from './keys.ts';
import { MAINTENANCE_COMMANDS } from './maintenance.ts';
import { PROXY_COMMANDS } from './proxy.ts';
import { SCALE_COMMANDS } from './scale.ts';
import { STATUS_COMMAND } from './status.ts';
import { TOKEN_COMMANDS } from './token.ts';
import { TOP_COMMAND } from './top.ts';
import { UP_COMMAND } from './up.ts';
import { UPGRADE_COMMAND } from './upgrade.ts';
import { USER_COMMANDS } from './user.ts';

/** Every command, in the order of the help text. */
export const COMMANDS: readonly Command[] = [
  UP_COMMAND,
  STATUS_COMMAND,
  EVENTS_COMMAND,
  TOP_COMMAND,
  DOCTOR_COMMAND,
  ...KEY_COMMANDS,
  ...CLUSTER_COMMANDS,
  ...SCALE_COMMANDS,
  CONFIG_COMMAND,
  ...USER_COMMANDS,
  IMPORT_COMMAND,
  ...PROXY_COMMANDS,
  ...MAINTENANCE_COMMANDS,
  ...TOKEN_COMMANDS,
  UPGRADE_COMMAND,
  createCompletionCommand(() => COMMANDS),
];
