// Renders the rows as docs/reference/commands.md.
const TITLES = {
  array: 'Arrays',
  bitmap: 'Bitmaps',
  cluster: 'Cluster',
  connection: 'Connection',
  generic: 'Keys of any type',
  geo: 'Geospatial indexes',
  hash: 'Hashes',
  hyperloglog: 'HyperLogLog',
  list: 'Lists',
  pubsub: 'Publish and subscribe',
  scripting: 'Scripts and functions',
  server: 'Server',
  set: 'Sets',
  'sorted-set': 'Sorted sets',
  stream: 'Streams',
  string: 'Strings',
  transactions: 'Transactions',
  'vector-set': 'Vector sets',
  undermoon: 'undermoon',
};
const POLICY_LABELS = {
  forward: 'forwarded',
  dedicated: 'dedicated',
  fanout: 'fanned out',
  local: 'local',
  reject: 'rejected',
};

/** Local commands whose summary would only repeat the Redis documentation. */
const AS_IN_REDIS = [
  /\|help$/,
  /^(auth|echo|hello|ping|quit|reset|readonly|readwrite|multi|discard|unwatch|[ps]?unsubscribe)$/,
  /^acl\|(cat|dryrun|genpass|getuser|list|users|whoami)$/,
  /^client\|(caching|getname|getredir|id|info|kill|list|setinfo|setname|trackinginfo|unblock|unpause)$/,
  /^cluster\|(info|keyslot|myid|myshardid|nodes|replicas|shards|slaves|slots)$/,
  /^command($|\|(count|getkeys|getkeysandflags|info|list)$)/,
  /^(function|script)\|(delete|dump|exists|flush|kill|list|restore|stats)$/,
  /^(latency|slowlog)\|(history|len|reset)$/,
];

export function renderDocs(rows, reasons) {
  const listed = rows.filter((row) => row.subcommands.length === 0 || row.name === 'command');
  const texts = new Map(reasons);
  const counts = Object.keys(POLICY_LABELS).map(
    (handling) => listed.filter((row) => row.handling === handling).length,
  );
  const parts = [header(counts)];
  for (const group of Object.keys(TITLES)) {
    const inGroup = listed.filter((row) => row.group === group);
    parts.push(`## ${TITLES[group]}`, ...renderGroup(inGroup, texts));
  }
  const missing = listed.find((row) => !(row.group in TITLES));
  if (missing !== undefined) throw new Error(`render-docs.mjs has no title for '${missing.group}'`);
  return `${parts.join('\n\n')}\n`;
}

function header([forwarded, dedicated, fannedOut, local, rejected]) {
  return `<!-- Generated from tools/codegen/data by \`pnpm codegen\`. Change the data, not this file. -->

# Commands

The proxy handles each command of Redis 7.2, and each data command of Redis 8.8 and Valkey 9.1, in one of five ways:

- **forwarded** (${forwarded}): sent to the Redis server that owns the keys, which on the cluster port must all be in one slot.
- **dedicated** (${dedicated}): forwarded over a connection that is reserved for the client.
- **fanned out** (${fannedOut}): sent to all servers of this proxy (of the cluster, on the standalone port), and the replies
  are merged.
- **local** (${local}): handled by the proxy itself.
- **rejected** (${rejected}): fails with an error that gives the reason below.

\`COMMAND\` lists all commands that are not rejected. In front of [one upstream server](../guides/upstream.md#one-server), fewer are rejected. See also [Proxy behavior](proxy-behavior.md).

## Commands newer than Redis 7.2

A command that is "forwarded if the server has it" works like any other: in every database, for tenants, in scripts and on replicas.

- \`COMMAND\` lists it only if a server has it, with that server's description. If none has it, it fails as an unknown command, and
  aborts a transaction on every shard. If the servers differ, only those that lack it abort their part.
- Across slots, \`MSETEX\` is split like \`MSET\`. With \`NX\` or \`XX\` it needs the standalone port, like \`MSETNX\`.
- Newer options of the other commands work too, such as \`SET IFEQ\`, \`XREADGROUP CLAIM\` and \`CLIENT KILL MAXAGE\`.
  \`CLIENT LIST\` and \`CLIENT KILL\` accept Valkey's filters with any server.
- The proxy lacks Valkey's \`CLUSTERSCAN\` and \`CLIENT IMPORT-SOURCE\`, and the newer \`CLUSTER\` subcommands that migrate slots.

## Module commands

The proxy discovers commands that are not on this page, and new subcommands of \`OBJECT\`, \`XINFO\`, \`XGROUP\` and \`MEMORY\`,
by sending \`COMMAND INFO\` to its servers on first use. If that does not locate the keys, it sends \`COMMAND GETKEYS\` for each call.
While no server can reply to the first query, for example because a script blocks it, the command fails with \`CLUSTERDOWN\`.

- Discovered commands are routed like any other, including \`MOVED\`, \`CROSSSLOT\` and \`MULTI\`. Blocking commands get a dedicated
  connection.
- They appear in \`MONITOR\`, and read-only ones are resent after a lost connection. \`INFO commandstats\` omits them, and the
  reader port sends them to masters.
- Module commands do not work for tenants. A module can treat any argument as a key, so none of their arguments can start with \`undermoon:\`.
- Admin commands, commands that change connection state, and writes without keys are rejected. Reads without keys go to the
  first server.
- If the servers differ, a command is routed as long as one of them knows it. The server that owns the keys may still reject it.
- The cache is cleared when a backend connection is lost. An unknown name is looked up again after 10 seconds.
- With Redis 7 or later, \`COMMAND\` and its subcommands \`COUNT\`, \`INFO\` and \`LIST\` include the servers' commands.
- With [compression](proxy-behavior.md#compression), module commands see the compressed bytes.`;
}

/** Only names the commands that behave as Redis documents them, and gives each reason for a rejection once. */
function renderGroup(rows, reasons) {
  const labels = new Set(rows.map((row) => findListLabel(row, reasons)));
  const select = (label) => rows.filter((row) => findListLabel(row, reasons) === label);
  const lists = [...labels]
    .filter((label) => label !== null)
    .toSorted((a, b) => (a < b ? -1 : 1))
    .map((label) => `${label}: ${select(label).map(formatName).join(', ')}.`);
  return labels.has(null) ? [...lists, table(select(null).map(cells))] : lists;
}

/** Returns the label of the list that names a command, or `null` if it needs a description. */
function findListLabel(row, reasons) {
  if (row.handling === 'reject') return `Rejected (${reasons.get(row.reason)})`;
  if (row.condition !== '' || row.dedicatedWhen !== '') return null;
  if (row.handling === 'forward')
    return row.isOptional ? 'Forwarded if the server has it' : 'Forwarded';
  if (row.handling === 'dedicated' && !row.name.startsWith('wait')) return 'Dedicated';
  const isPlain = row.handling === 'local' && AS_IN_REDIS.some((names) => names.test(row.name));
  return isPlain ? 'Local' : null;
}

function formatName(row) {
  return `\`${row.name.toUpperCase().replace('|', ' ')}\``;
}

function cells(row) {
  const condition = row.condition === '' ? '' : ` (only ${row.condition})`;
  const when = row.dedicatedWhen === '' ? '' : ` (${row.dedicatedWhen}: dedicated)`;
  return [formatName(row), POLICY_LABELS[row.handling], `${row.summary}${condition}${when}`];
}

/** Renders a Markdown table, padded the way the formatter would pad it. */
function table(body) {
  const all = [['Command', 'Handling', 'Description'], ...body];
  const widths = [0, 1, 2].map((column) => Math.max(...all.map((row) => row[column].length)));
  const line = (row) => `| ${row.map((cell, i) => cell.padEnd(widths[i])).join(' | ')} |`;
  const rule = `| ${widths.map((width) => '-'.repeat(width)).join(' | ')} |`;
  return [line(all[0]), rule, ...body.map(line)].join('\n');
}
