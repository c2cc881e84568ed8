// Refreshes data/commands.json from running servers on this host:
//   node tools/codegen/src/import-commands.mjs <port of Redis 7.0 or 7.2> <port of Redis 8> <port of Valkey>
// The first server provides all its commands, patched with data/changes-7.2.json if it is 7.0. The others add their
// data commands as optional ones. Needs redis-cli in PATH. Only metadata is imported (names, arities, flags, key
// positions); the descriptions come from data/policy.json.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';

const DATA = new URL('../data/', import.meta.url);
const [basePort, ...newerPorts] = process.argv.slice(2);
if (newerPorts.length < 2) throw new Error('pass the ports of Redis 7, Redis 8 and Valkey');

const version = /redis_version:(\d+\.\d+)/.exec(runCli(basePort, 'INFO', 'server'))?.[1];
if (version !== '7.0' && version !== '7.2')
  throw new Error(`the first server is version ${version}; use Redis 7.0 or 7.2`);
const commands = Object.fromEntries(readCommands(basePort));
if (version === '7.0') applyChanges(readJson('changes-7.2.json'));
for (const [name, info] of newerPorts.flatMap(readCommands)) addOptional(name, info);
// Valkey does not say that the comparison reveals the value.
commands.delifeq.specs = addKeyFlags(commands.delifeq.specs, 'access');

const sorted = Object.fromEntries(
  Object.entries(commands).toSorted(([left], [right]) => (left < right ? -1 : 1)),
);
writeFileSync(new URL('commands.json', DATA), `${JSON.stringify(sorted, null, 2)}\n`);
console.log(`wrote ${Object.keys(sorted).length} commands and subcommands`);

/** Returns `[name, info]` for each command and subcommand of a server. */
function readCommands(port) {
  const docs = runCliJson(port, 'COMMAND', 'DOCS');
  return runCliJson(port, 'COMMAND').flatMap((entry) => parseEntry(entry, docs));
}

function parseEntry([name, arity, flags, first, last, step, acl, tips, specs, subcommands], docs) {
  const doc = docs[name];
  const info = { arity, flags: flags.join(' '), keys: `${first} ${last} ${step}` };
  info.specs = specs.map(formatSpec).join('; ');
  info.acl = acl.map((category) => category.slice(1)).join(' ');
  info.tips = tips.join(' ');
  info.group = doc.group;
  info.since = doc.since;
  if (doc.deprecated_since !== undefined) info.deprecated = doc.deprecated_since;
  const nested = subcommands.flatMap((entry) => parseEntry(entry, doc.subcommands));
  return [[name.toLowerCase(), info], ...nested];
}

/** Adds a data command that Redis 7.2 lacks. Its keys need all the access that any of the servers demands. */
function addOptional(name, info) {
  if (info.specs === '' || info.specs.includes('not_key')) return;
  // Vector sets are built into Redis, but as a module. Other modules have a dot in their names, and are discovered.
  if (name.includes('.')) return;
  if (info.group === 'module')
    Object.assign(info, { group: 'vector-set', flags: info.flags.replace(' module', '') });
  const row = (commands[name] ??= { ...info, optional: true });
  if (!row.optional) return;
  if (formatSharedFacts(row) !== formatSharedFacts(info))
    throw new Error(`'${name}' differs: ${formatSharedFacts(row)} and ${formatSharedFacts(info)}`);
  row.specs = addKeyFlags(row.specs, info.specs.split(' | ')[0]);
}

/** Lists what the servers must agree on for one row to describe the command on all of them. */
function formatSharedFacts({ arity, flags, keys, acl, specs }) {
  return JSON.stringify([arity, flags, keys, acl, specs.split(' | ').slice(1)]);
}

/** Adds flags to the first key spec. */
function addKeyFlags(specs, flags) {
  const [own, ...rest] = specs.split(' | ');
  return [[...new Set(`${own} ${flags}`.split(' '))].join(' '), ...rest].join(' | ');
}

/** Formats a key spec as `<flags> | <begin_search> | <find_keys>`. */
function formatSpec({ flags, begin_search: begin, find_keys: find }) {
  return `${flags.join(' ')} | ${formatMethod(begin)} | ${formatMethod(find)}`;
}

function formatMethod({ type, spec }) {
  return [type, ...Object.values(spec)].join(' ');
}

function applyChanges({ add, change }) {
  for (const [name, info] of Object.entries(add)) {
    if (name in commands) throw new Error(`changes-7.2.json adds '${name}', which 7.0 has`);
    commands[name] = info;
  }
  for (const [name, fields] of Object.entries(change)) {
    if (!(name in commands)) throw new Error(`changes-7.2.json changes '${name}', which 7.0 lacks`);
    Object.assign(commands[name], fields);
  }
}

function readJson(name) {
  return JSON.parse(readFileSync(new URL(name, DATA), 'utf8'));
}

function runCli(port, ...args) {
  const options = { encoding: 'utf8', maxBuffer: 64 * 1024 * 1024 };
  return execFileSync('redis-cli', ['-p', port, ...args], options);
}

function runCliJson(port, ...args) {
  return JSON.parse(runCli(port, '--json', ...args));
}
