// Joins data/commands.json (Redis metadata) and data/policy.json (how the proxy handles each command) into one row
// per command and subcommand. Throws if the two are inconsistent.
import { readFileSync } from 'node:fs';

const DATA = new URL('../data/', import.meta.url);

/** Flags in the order of a COMMAND reply, which is also their bit order. */
export const SERVER_FLAGS = splitNames(
  'write readonly denyoom admin pubsub noscript blocking loading stale skip_monitor skip_slowlog',
  'asking fast no_auth no_async_loading no_multi allow_busy no_mandatory_keys movablekeys',
);
export const ACL_CATEGORIES = splitNames(
  'keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin',
  'fast slow blocking dangerous connection transaction scripting array',
);
export const KEY_FLAGS = splitNames(
  'RO RW OW RM access update insert delete not_key incomplete variable_flags',
);
const POLICIES = ['forward', 'dedicated', 'fanout', 'local', 'reject'];
/** The default family for commands that policy.json does not assign to one. */
const DEFAULT_FAMILY = {
  forward: 'keys',
  dedicated: 'keys',
  fanout: 'all-servers',
  local: 'local',
  reject: 'local',
};

/** Rows sorted by name, each container followed by its subcommands; the index of a row is its id. */
export function readRows() {
  const metadata = readJson('commands.json');
  const policy = readJson('policy.json');
  const all = { ...metadata, ...policy.own };
  const policies = readPolicies(policy);
  const names = Object.keys(all).toSorted(byContainer);
  const rows = names.map((name) => createRow(name, all[name], policy));
  for (const row of rows) {
    row.subcommands = rows.filter((sub) => sub.parent === row.name);
    if (!(row.name in policy.containers) && !row.isHelp)
      Object.assign(row, take(policies, row.name));
  }
  for (const row of rows) if (row.subcommands.length > 0) resolveContainerPolicy(row);
  const families = readFamilies(policy, names);
  for (const row of rows) {
    const isLocal = row.handling === 'local';
    const named = families.get(row.name) ?? (isLocal ? families.get(row.parent) : undefined);
    row.family = named ?? DEFAULT_FAMILY[row.handling];
  }
  if (policies.size > 0)
    fail(`policy.json names unknown commands: ${[...policies.keys()].join(', ')}`);
  return rows;
}

/** Returns the rejection reasons as `[key, text]` pairs, ordered by reason number. */
export function readReasons() {
  return Object.entries(readJson('policy.json').reasons);
}

function createRow(name, info, policy) {
  const parent = name.includes('|') ? name.slice(0, name.indexOf('|')) : null;
  const [first, last, step] = info.keys.split(' ').map(Number);
  const row = { name, parent, arity: info.arity, first, last, step };
  row.flags = inOrder(name, splitNames(info.flags), SERVER_FLAGS);
  row.acl = splitNames(info.acl).toSorted(byIndexIn(ACL_CATEGORIES));
  if (row.acl.some((category) => !ACL_CATEGORIES.includes(category))) fail(`${name}: ACL category`);
  row.tips = splitNames(info.tips);
  row.specs = info.specs === '' ? [] : info.specs.split('; ').map((text) => parseSpec(name, text));
  row.group = info.group;
  row.since = info.since;
  row.deprecated = info.deprecated ?? '';
  row.condition = policy.conditions[name] ?? '';
  row.dedicatedWhen = policy.dedicatedWhen[name] ?? '';
  row.isHelp = name.endsWith('|help');
  if (name in policy.containers) row.summary = policy.containers[name];
  else if (row.isHelp) row.summary = 'Lists the subcommands';
  row.isOptional = info.optional === true;
  row.isOwn = name in policy.own;
  return row;
}

function parseSpec(name, text) {
  const [flags, begin, find] = text.split(' | ');
  const [beginKind, ...beginValues] = begin.split(' ');
  const [findKind, ...findValues] = find.split(' ');
  return {
    flags: inOrder(name, splitNames(flags), KEY_FLAGS),
    begin: { kind: beginKind, values: beginValues },
    find: { kind: findKind, values: findValues.map(Number) },
  };
}

function readPolicies(policy) {
  const policies = new Map();
  const add = (name, value) => {
    if (policies.has(name)) fail(`policy.json has two policies for '${name}'`);
    policies.set(name, value);
  };
  for (const handling of POLICIES.filter((item) => item !== 'reject')) {
    for (const [name, summary] of Object.entries(policy[handling]))
      add(name, { handling, summary });
  }
  for (const [reason, names] of Object.entries(policy.reject)) {
    if (!(reason in policy.reasons))
      fail(`policy.json uses the unknown rejection reason '${reason}'`);
    for (const name of names) add(name, { handling: 'reject', reason, summary: '' });
  }
  return policies;
}

/** Maps the commands listed under `families` in policy.json to their family. */
function readFamilies(policy, names) {
  const families = new Map();
  for (const [family, members] of Object.entries(policy.families)) {
    for (const name of members) {
      if (!names.includes(name)) fail(`policy.json has the unknown '${name}' in family ${family}`);
      if (families.has(name)) fail(`policy.json has two families for '${name}'`);
      families.set(name, family);
    }
  }
  return families;
}

/**
 * Gives a container the most permissive policy among its subcommands (COMMAND also runs alone and has its own).
 * HELP is handled locally unless the entire container is rejected.
 */
function resolveContainerPolicy(row) {
  const subs = row.subcommands.filter((sub) => !sub.isHelp);
  const best = subs.toSorted(
    (a, b) => POLICIES.indexOf(a.handling) - POLICIES.indexOf(b.handling),
  )[0];
  row.handling ??= best.handling;
  row.reason ??= best.reason;
  for (const help of row.subcommands.filter((sub) => sub.isHelp)) {
    help.handling = row.handling === 'reject' ? 'reject' : 'local';
    help.reason = row.reason;
  }
}

function take(policies, name) {
  const handling = policies.get(name) ?? fail(`policy.json has no policy for '${name}'`);
  policies.delete(name);
  return handling;
}

function inOrder(name, list, order) {
  if (list.some((item) => !order.includes(item))) fail(`${name}: unknown flag in '${list}'`);
  return list.toSorted(byIndexIn(order));
}

function byIndexIn(order) {
  return (left, right) => order.indexOf(left) - order.indexOf(right);
}

function byContainer(left, right) {
  // '|' sorts after '_' and '-', but subcommands must directly follow their container.
  return left.replace('|', '\u0001') < right.replace('|', '\u0001') ? -1 : 1;
}

function splitNames(...texts) {
  return texts.join(' ').split(' ').filter(Boolean);
}

function readJson(name) {
  return JSON.parse(readFileSync(new URL(name, DATA), 'utf8'));
}

function fail(message) {
  throw new Error(message);
}
