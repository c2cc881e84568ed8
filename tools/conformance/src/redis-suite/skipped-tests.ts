/** Suite tags that are skipped on both the proxy and Redis, with the reason. */
export const SKIPPED_TAGS: Readonly<Record<string, string>> = {
  'needs:repl':
    'they replicate from the client-facing server, but the broker controls replication behind a proxy',
};

const ALLOCATION =
  'it measures the buffers that Redis allocates for an idle client, which the proxy does not have';

const STREAM = 'it reads the replication stream, but the proxy sends only a snapshot';

const QUEUED =
  'it reconfigures or blocks the server during a transaction, but the proxy queues transactions and forwards them at EXEC';

/** Tests that are skipped everywhere, with the reason. A name that starts with `/` is a pattern. */
export const SKIPPED_TESTS: Readonly<Record<string, string>> = {
  'query buffer resized correctly': ALLOCATION,
  'query buffer resized correctly when not idle': ALLOCATION,
  'verify reply buffer limits': ALLOCATION,
  'SCAN: Lazy-expire should not be wrapped in MULTI/EXEC': STREAM,
  'RANDOMKEY: Lazy-expire should not be wrapped in MULTI/EXEC': STREAM,
  'ACLs set can include subcommands, if already full command exists':
    'it needs MEMORY DOCTOR, which the proxy rejects, and expects Redis 7.0 to drop a redundant rule that 7.2 keeps',
  'ACLs set can exclude subcommands, if already full command exists':
    'it needs MEMORY STATS, which the proxy rejects because it inspects one server',
  'Regression test for #11715': QUEUED,
  'EXEC with only read commands should not be rejected when OOM': QUEUED,
  'EXEC fails if there are errors while queueing commands #2': QUEUED,
  'DISCARD should not fail during OOM': QUEUED,
  'EXEC and script timeout': QUEUED,
  'MULTI and script timeout': QUEUED,
  'MULTI-EXEC body and script timeout': QUEUED,
  'just EXEC and script timeout': QUEUED,
};

/** Tests that assume a single server. They are skipped on the standalone port and its reference. */
export const SKIPPED_AT_STANDALONE_PORT: Readonly<Record<string, string>> = {
  'Tracking invalidation message of eviction keys should be before response':
    'it expects a large key to evict a small one, but they are on different servers',
  'Server is able to evacuate enough keys when num of keys surpasses limit by more than defined initial effort':
    'it counts the keys above a limit, but each of the two servers has its own limit',
  'ACL can log errors in the context of Lua scripting':
    'the script may run behind the other proxy, which then has the ACL LOG entry',
};

/** Further tests that are skipped in database 1. */
export const SKIPPED_IN_DATABASE_1: Readonly<Record<string, string>> = {
  'SWAPDB awakes blocked client':
    'SWAPDB is not available, so its client stays blocked for 5 s and fails whichever test counts blocked clients then',
};

/** Further tests that are skipped in upstream mode, because they would fail the tests that follow. */
export const SKIPPED_WITH_UPSTREAM: Readonly<Record<string, string>> = {
  'ACLs can block SELECT of all but a specific DB':
    'after a denied SELECT, the proxy rejects data commands until the next one',
  'Script ACL check': 'it needs upstream_script_users, and stays logged in as a restricted user',
};
