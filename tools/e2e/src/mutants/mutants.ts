// Faults that no history shows. Each is a patch to the source of `proxy-core`, with the test that must then fail.

export interface Mutant {
  /** The path of a source file, from `src`, text that must occur exactly once in it, and its replacement. */
  readonly patch: readonly [file: string, text: string, replacement: string];
  /** The name of a test file, and a part of the name of a test. */
  readonly test: readonly [file: string, name: string];
}

export const MUTANTS: Readonly<Record<string, Mutant>> = {
  'overflowing-expiry': {
    patch: [
      'protocol/commit-scripts.ts',
      "TIME_MAX = '9223372036854774784'",
      "TIME_MAX = 'math.huge'",
    ],
    test: ['borrowing', 'the largest expiry time'],
  },
  'dumped-values': {
    patch: [
      'commands/atomic/write-back.ts',
      "if (mode === 'value' && !unsaved.has(key))",
      'if (false)',
    ],
    test: ['borrowing', 'events are those of a plain server: strings'],
  },
  'untracked-scripts': {
    patch: ['commands/atomic/submit.ts', 'isRead || (id >= 0 && isScript(id))', 'isRead'],
    test: ['across-shards', 'the keys that its script has read'],
  },
  'visible-copies': {
    patch: [
      '../../replication-stream/src/core/hide-borrowing.ts',
      "SCRATCH_PREFIX = 'undermoon:txn:'",
      "SCRATCH_PREFIX = 'none'",
    ],
    test: ['borrowing', 'change feed has the writes'],
  },
  'lifted-limit': {
    patch: ['commands/atomic/server-store.ts', 'if (isLifted(facts.memoryLimit))', 'if (false)'],
    test: ['one-instant', 'a crash has left lifted'],
  },
  'overwritten-limit': {
    patch: [
      'commands/atomic/memory-limit.ts',
      'const wanted = ((during === limit + LIFT ? before : during) ?? limit) % LIFT;',
      'const wanted = limit;',
    ],
    test: ['one-instant', 'new limit is not undone'],
  },
  'split-writes': {
    patch: ['forwarding/choose-path.ts', "if (mode === 'replicated') return 'commit';", ''],
    test: ['unfit-servers', 'is refused if a server has too few databases'],
  },
  'ignored-turns': {
    patch: ['protocol/commit-scripts.ts', 'if options.importTurn then', 'if false then'],
    test: ['lock-routes', 'whose watch was checked after the first'],
  },
  'no-repair': {
    patch: [
      'commands/atomic/server-records.ts',
      'restartedAt: isRestarted ?',
      'restartedAt: false ?',
    ],
    test: ['power-loss', 'every transaction is atomic'],
  },
  'hashed-locks': {
    patch: ['event-loop/key-locks.ts', '(lock) => lock.hasKey(key)', '() => true'],
    test: ['lock-routes', 'a key with the same hash'],
  },
  'stuck-batches': {
    patch: [
      'commands/atomic/run-batch.ts',
      'waitsWhenStuck: this.#wasStuck',
      'waitsWhenStuck: true',
    ],
    test: ['lock-routes', 'those who only share a batch'],
  },
  'late-watch': {
    patch: ['commands/transactions/atomic-exec.ts', '() => watching.peek()', 'async () => true'],
    test: ['lock-routes', 'whose watch has failed'],
  },
  'retained-keys': {
    patch: [
      'session/operation-order.ts',
      'if (!this.#uncounted.delete(commands))',
      'if (!this.#uncounted.has(commands))',
    ],
    test: ['retained-memory', 'keeps nothing of a MGET'],
  },
};
