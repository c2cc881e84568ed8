# The globals of a Redis script, and the names that ../wrapper.ts fills in.
base: lua51
globals:
  redis: { any: true }
  cjson: { any: true }
  collectgarbage: { any: true }
  bit: { any: true }
  KEYS: { any: true }
  ARGV: { any: true }
  ADD_PREFIX: { any: true }
  ALL_SLOTS: { any: true }
  CHECK_ACCESS: { any: true }
  CREATE_GUARD: { any: true }
  CREATE_SANDBOX: { any: true }
  FIND_KEYS: { any: true }
  FLUSH_ALL: { any: true }
  HAS_GUARD: { any: true }
  HAS_PREFIX: { any: true }
  HAS_SANDBOX: { any: true }
  KEYSPACE_COMMANDS: { any: true }
  MATCH_KEY_SPECS: { any: true }
  MIRROR_NAME_PATTERN: { any: true }
  NEWER_KEY_COMMANDS: { any: true }
  NON_LOCAL_HINT: { any: true }
  NON_LOCAL_KEY: { any: true }
  NOT_ALLOWED: { any: true }
  ONE_SHARD_ONLY: { any: true }
  OTHER_DATABASE: { any: true }
  READS_ALL_KEYS: { any: true }
  READ_WRITE_PROBE: { any: true }
  RESERVED_CHANNEL_PREFIX: { any: true }
  RESERVED_KEY_PREFIX: { any: true }
  RESERVED_NAME: { any: true }
  SHADOWED_NAMES: { any: true }
  SLOT_COUNT: { any: true }
  UNAVAILABLE_COMMANDS: { any: true }
  WHOLE_NODE: { any: true }
  WRAPPER: { any: true }
