// The parsed form of a user, and its canonical text.

/** Bits of the access that a key pattern grants or a command needs. A command that needs neither accepts either. */
export const READ = 1;
export const WRITE = 2;
export const READ_WRITE = 3;

/** A rule such as `+get`, `-@admin` or `+config|get`. */
export interface CommandRule {
  readonly isAllowed: boolean;
  /** In lower case: `command`, `command|subcommand`, `command|first-argument` or `@category`. */
  readonly name: string;
}

/** A set of permissions. A command is allowed if a single selector allows it together with all its keys and channels. */
export interface Selector {
  /** The starting point that `commandRules` modify: `+@all` or `-@all`. */
  allCommands: boolean;
  /** The last rule that matches a command decides. */
  commandRules: CommandRule[];
  allKeys: boolean;
  /** The access that each glob pattern grants: 1 for read, 2 for write, 3 for both. Empty if `allKeys` is set. */
  readonly keyPatterns: Map<string, number>;
  allChannels: boolean;
  /** Empty if `allChannels` is set. */
  readonly channelPatterns: Set<string>;
}

/** A parsed definition. */
export interface UserDefinition {
  isEnabled: boolean;
  hasNoPassword: boolean;
  payloadFlag: 'sanitize-payload' | 'skip-sanitize-payload' | null;
  /** SHA-256 digests in lower-case hexadecimal. */
  readonly passwordHashes: Set<string>;
  /** The permissions outside of parentheses. */
  root: Selector;
  selectors: Selector[];
}

/** The rules of a selector, grouped as in the reply to ACL GETUSER. Each field is a list separated by spaces. */
export interface SelectorDescription {
  readonly commands: string;
  readonly keys: string;
  readonly channels: string;
}

const KEY_PREFIXES: readonly string[] = ['', '%R~', '%W~', '~'];

export function createSelector(): Selector {
  return {
    allCommands: false,
    commandRules: [],
    allKeys: false,
    keyPatterns: new Map(),
    allChannels: false,
    channelPatterns: new Set(),
  };
}

export function createDefinition(): UserDefinition {
  return {
    isEnabled: false,
    hasNoPassword: false,
    payloadFlag: null,
    passwordHashes: new Set(),
    root: createSelector(),
    selectors: [],
  };
}

/** Returns the flags that ACL GETUSER reports, such as `on` and `nopass`. */
export function describeFlags(user: UserDefinition): readonly string[] {
  const flags = [user.isEnabled ? 'on' : 'off'];
  if (user.hasNoPassword) flags.push('nopass');
  if (user.payloadFlag !== null) flags.push(user.payloadFlag);
  return flags;
}

/** Returns the rules of a selector as ACL GETUSER reports them. */
export function describeSelector(selector: Selector): SelectorDescription {
  const commands = selector.commandRules.map((rule) => (rule.isAllowed ? '+' : '-') + rule.name);
  const keys = [...selector.keyPatterns].map(([text, access]) => `${KEY_PREFIXES[access]}${text}`);
  const channels = [...selector.channelPatterns].map((text) => `&${text}`);
  // `%R~* %W~*` is printed as `~*`, which no other pattern may follow.
  const hasAllKeys = selector.allKeys || selector.keyPatterns.get('*') === READ_WRITE;
  return {
    commands: [selector.allCommands ? '+@all' : '-@all', ...commands].join(' '),
    keys: hasAllKeys ? '~*' : keys.join(' '),
    channels: selector.allChannels ? '&*' : channels.join(' '),
  };
}

/** Returns the canonical text of a user, which ACL LIST prints after the name. */
export function formatDefinition(user: UserDefinition): string {
  return [
    ...describeFlags(user),
    ...[...user.passwordHashes].map((hash) => `#${hash}`),
    formatSelector(user.root),
    ...user.selectors.map((selector) => `(${formatSelector(selector)})`),
  ].join(' ');
}

function formatSelector(selector: Selector): string {
  const { commands, keys, channels } = describeSelector(selector);
  const reset = selector.allChannels ? '' : 'resetchannels';
  return [keys, reset, channels, commands].filter((part) => part !== '').join(' ');
}
