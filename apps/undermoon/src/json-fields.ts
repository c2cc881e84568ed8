/** What each command prints with `--json`, for `--help-all`. `status` and `up` have documented types instead. */
export const JSON_FIELDS: Readonly<Record<string, string>> = {
  'proxy list':
    'proxies: address, replicaAddress, redis, freeServers, host, zone, weight, index, cluster, assignedTo (only for an assigned spare), state (ok; reported as unreachable by coordinators; drained; failed)',
  'proxy add': 'added, redis, host, wasKnown, wasFailed, isReachable',
  'proxy assign': 'address, assignedTo',
  'proxy release': 'address, assignedTo',
  'proxy drain': 'drained',
  'proxy undrain': 'undrained',
  'proxy failover':
    'failedOver (the proxy, or the master with --node), isOutOfService (the proxy was marked as failed), replacement (the spare proxy that replaced it as a whole, or null), masters (those of the affected shards afterwards)',
  'cluster scale':
    'first plan, with addedProxies, removedProxies, migrations, shape and warnings; then, without --detach, a line for each event: shape, progress, migrated, cancelled, cleanup; scaled with shards and replicas; finally done on success',
  'cluster convert': 'converted, shards, replicas',
  'cluster rebalance':
    'rebalanced, with the number of migrations, unless the slots are even; then, without --detach, a line for each event: progress, migrated, cancelled, cleanup, and finally done on success. With --by memory or traffic: first plan, with by, masters (each before and after), moves and warnings; then as above, or only done if there are no moves. With --by masters: balanced',
  'cluster config get':
    'settings (values as text, by name) and details: name, value, default, description, choices',
  'cluster config set':
    'changes (name, from, to), risks, notes, pending (proxies that have not confirmed), warnings (from Redis servers)',
  'cluster config unset':
    'changes (name, from, to), risks, notes, pending (proxies that have not confirmed), warnings (from Redis servers)',
  'cluster prefix list': 'prefixes: prefix, slot, master, state (active, adding or removing)',
  'cluster prefix add':
    'first plan, with changes, pausedKeys, movedKeys, movedBytes and isEstimate; then prefixes, unless nothing changes',
  'cluster prefix remove':
    'first plan, with changes, pausedKeys, movedKeys, movedBytes and isEstimate; then prefixes, unless nothing changes',
  'metadata dump': 'dumped',
  'metadata restore': 'restored',
  forget: 'forgotten',
  recover: 'epoch, isChanged, unreachable (proxies)',
  upgrade:
    'a line for each step: step (downtime, drain, restart, sync, unreachable, done), address',
  'proxy remove': 'removed',
  'machine invite': 'name, token, expiresAt (Unix seconds)',
  'machine list':
    'self, risk (null: any one machine can fail) and machines: address, isControl, cluster, version, certificateExpiresAt, problem',
  'token create': 'name, role, clusters (null: all), expiresAt (with --ttl) and the token',
  'token list': 'tokens: name, role, clusters (null: all), expiresAt, createdAt (Unix seconds)',
  'token revoke': 'revoked',
  'user list': 'users: name, rules, maxConnections, maxCommandsPerSecond',
  'user get': 'user: name, rules, maxConnections, maxCommandsPerSecond',
  'user set':
    'user, the generated password, and pending: the proxies that lack the change, with address and state (null: unknown)',
  'user delete':
    'deleted, and pending: the proxies that lack the change, with address and state (null: unknown)',
  'backup init': 'cluster, archiveId, location, isKeyNew',
  'backup run': 'a line for each log message: level, time, msg and its fields',
  'backup snapshot': 'cluster, time, staleAt',
  'backup list':
    'cluster, location, periods (from, to, keys by database, bytes), gaps (from, to, slots), breaks, and problems with indexes',
  'backup log':
    'a line for each write: position, from and to (it ran between them), shard, database (null: all), command, keys, tenant, onConflict, isDiscarded, and args with --values, escaped as by redis-cli',
  'backup restore':
    'cluster, time, before, marks, keys, expiredKeys, skippedKeys, leftOut (database, key, command, message), the names of the changed settings and users, plan, and differences from it',
  'backup export': 'file, bytes, time, before, marks, keys, expiredKeys, leftOut, plan',
  'backup verify':
    'cluster, archiveId, location, the numbers of objects, bytes, marks, replays and comparisons, newestIntactTime, problems (object, message), leftOut, the comparison with the masters, and the incomplete period (from, to) or null',
  'standby enable': 'cluster, isEnabled',
  'standby demote':
    'cluster, role, and without --undo the time of the final point and isSuperseded',
  'standby promote': 'cluster, role',
};
