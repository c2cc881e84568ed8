/** Groups of tests that are run nowhere, neither at a port nor at Redis, by their tag in the suite, each with the reason. */
export const SKIPPED_TAGS: Readonly<Record<string, string>> = {
  'needs:repl':
    'they replicate the server that clients talk to; the servers behind a proxy replicate each other as the broker says',
};

const ALLOCATION =
  'it measures how much memory a Redis server sets aside for an idle client; a proxy has no such buffers';

const STREAM =
  'it reads what a server sends its replicas; a proxy sends a snapshot, and nothing after that';

const QUEUED =
  'it changes the settings of a server that queues a transaction; the proxy queues it, and sends the server all of it at once';

/** Single tests that are run nowhere, by name, each with the reason. A name that begins with `/` is a pattern. */
export const SKIPPED_TESTS: Readonly<Record<string, string>> = {
  'query buffer resized correctly': ALLOCATION,
  'query buffer resized correctly when not idle': ALLOCATION,
  'verify reply buffer limits': ALLOCATION,
  'SCAN: Lazy-expire should not be wrapped in MULTI/EXEC': STREAM,
  'RANDOMKEY: Lazy-expire should not be wrapped in MULTI/EXEC': STREAM,
  'Regression test for #11715': QUEUED,
  'EXEC with only read commands should not be rejected when OOM': QUEUED,
};

const BUSY = 'a script keeps one server busy, and the transaction is for the other one';

/** Tests that are left out at the plain port, and at the Redis server that it is compared with, because there are two servers. */
export const SKIPPED_AT_PLAIN_PORT: Readonly<Record<string, string>> = {
  'Tracking invalidation message of eviction keys should be before response':
    'a large key is to drive out a small one; here they are at different servers',
  'Server is able to evacuate enough keys when num of keys surpasses limit by more than defined initial effort':
    'it counts the keys above a limit; here two servers have that limit each',
  'MULTI and script timeout': BUSY,
  'EXEC and script timeout': BUSY,
  'MULTI-EXEC body and script timeout': BUSY,
  'just EXEC and script timeout': BUSY,
};
