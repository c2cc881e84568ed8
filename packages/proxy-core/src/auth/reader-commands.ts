// The commands that the reader port runs. Its clients reach the masters and every proxy, so a command is rejected unless
// the command table marks it as a read, or it is listed here because it changes nothing but the client's own connection.
import {
  COMMAND_FAMILY,
  COMMAND_FLAG,
  COMMAND_NAMES,
  FAMILY,
  hasFlag,
  isWritingScript,
} from '@undermoon/commands';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';

/** The groups of commands that are allowed as a whole. */
const FAMILIES: ReadonlySet<number | undefined> = new Set([FAMILY.COMMAND, FAMILY.TRANSACTIONS]);

const OWN_CONNECTION = `auth hello reset quit ping echo select asking readonly readwrite watch unwatch monitor replconf sync
  subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe
  client|caching client|capa client|getname client|getredir client|id client|info client|maint_notifications
  client|no-evict client|no-touch client|reply client|setinfo client|setname client|tracking client|trackinginfo`;

const REPORTS = `info lastsave role time client|list config|get module|list slowlog|get slowlog|len
  acl|cat acl|dryrun acl|genpass acl|getuser acl|list acl|log acl|users acl|whoami
  cluster|count-failure-reports cluster|countkeysinslot cluster|getkeysinslot cluster|info cluster|keyslot cluster|links
  cluster|myid cluster|myshardid cluster|nodes cluster|replicas cluster|shards cluster|slaves cluster|slot-stats
  cluster|slots function|dump function|list function|stats script|exists script|show
  latency|doctor latency|graph latency|histogram latency|history latency|latest
  memory|doctor memory|malloc-stats memory|stats
  pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub`;

/** The first three run in their `_RO` form. SCRIPT LOAD only fills the cache that EVAL_RO fills too. */
const SCRIPTS = 'eval evalsha fcall script|load';

const LISTED: ReadonlySet<string> = new Set(`${OWN_CONNECTION} ${REPORTS} ${SCRIPTS}`.split(/\s+/));

/** Indexed by command id. */
const ALLOWED: readonly boolean[] = COMMAND_NAMES.map(
  (name, id) =>
    hasFlag(id, COMMAND_FLAG.READONLY) ||
    FAMILIES.has(COMMAND_FAMILY[id]) ||
    name.endsWith('|help') ||
    LISTED.has(name),
);

/**
 * Checks whether the reader port runs a command.
 * @param id A command or subcommand of the command table.
 */
export function isReaderCommand(id: number): boolean {
  return ALLOWED[id] === true;
}

/** Like `isReaderCommand`, for a command that a module or a plugin adds, or that a server has renamed. */
export function isDiscoveredReaderCommand(command: DiscoveredCommand): boolean {
  const { name, originalName = name, flags, categories } = command;
  // The commands that a plugin sends for its client are checked one by one.
  if (command.isCustom === true) return !flags.has('write');
  // Under another name, a script does not get its `_RO` form.
  if (flags.has('write') || flags.has('admin') || isWritingScript(originalName)) return false;
  if (categories.includes('@admin')) return false;
  return flags.has('readonly') || isReaderCommand(COMMAND_NAMES.indexOf(originalName));
}
