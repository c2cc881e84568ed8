// Refreshes data/commands.json from a running Redis server:
//   node tools/codegen/src/import-commands.mjs [port] [host]
// Needs redis-cli in PATH. Data from a 7.0 server is patched with data/changes-7.2.json. Only metadata is
// imported (names, arities, flags, key positions); the descriptions come from data/policy.json.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';

const DATA = new URL('../data/', import.meta.url);
const [port = '6379', host = '127.0.0.1'] = process.argv.slice(2);

const version = /redis_version:(\d+\.\d+)/.exec(runCli('INFO', 'server'))?.[1];
if (version !== '7.0' && version !== '7.2') {
  throw new Error(
    `${host}:${port} is version ${version}; the table is that of 7.2, so use 7.0 or 7.2`,
  );
}
const docs = new Map();
collectDocs(runCliJson('COMMAND', 'DOCS'));
const commands = {};
for (const entry of runCliJson('COMMAND')) addEntry(entry);
if (version === '7.0') applyChanges(readJson('changes-7.2.json'));

const sorted = Object.fromEntries(
  Object.entries(commands).toSorted(([left], [right]) => (left < right ? -1 : 1)),
);
writeFileSync(new URL('commands.json', DATA), `${JSON.stringify(sorted, null, 2)}\n`);
console.log(`wrote ${Object.keys(sorted).length} commands and subcommands`);

function addEntry([name, arity, flags, first, last, step, acl, tips, specs, subcommands]) {
  const doc = docs.get(name);
  const info = { arity, flags: flags.join(' '), keys: `${first} ${last} ${step}` };
  info.specs = specs.map(formatSpec).join('; ');
  info.acl = acl.map((category) => category.slice(1)).join(' ');
  info.tips = tips.join(' ');
  info.group = doc.group;
  info.since = doc.since;
  if (doc.deprecated_since !== undefined) info.deprecated = doc.deprecated_since;
  commands[name] = info;
  for (const subcommand of subcommands) addEntry(subcommand);
}

/** Formats a key spec as `<flags> | <begin_search> | <find_keys>`. */
function formatSpec({ flags, begin_search: begin, find_keys: find }) {
  return `${flags.join(' ')} | ${formatMethod(begin)} | ${formatMethod(find)}`;
}

function formatMethod({ type, spec }) {
  return [type, ...Object.values(spec)].join(' ');
}

function collectDocs(entries) {
  for (const [name, doc] of Object.entries(entries)) {
    docs.set(name, doc);
    if (doc.subcommands !== undefined) collectDocs(doc.subcommands);
  }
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

function runCli(...args) {
  const options = { encoding: 'utf8', maxBuffer: 64 * 1024 * 1024 };
  return execFileSync('redis-cli', ['-h', host, '-p', port, ...args], options);
}

function runCliJson(...args) {
  return JSON.parse(runCli('--json', ...args));
}
