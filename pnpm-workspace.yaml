packages:
  - packages/*
  - apps/*
  - tools/*

# One version of each shared dependency; packages refer to it as "catalog:".
catalog:
  '@arethetypeswrong/cli': 0.18.6
  '@aws-sdk/credential-provider-node': 3.973.8
  '@bokuweb/zstd-wasm': 0.0.27
  '@changesets/cli': 3.2.0
  '@fastify/swagger-ui': 6.1.5
  '@jridgewell/trace-mapping': 0.3.31
  '@peculiar/x509': 3.2.0
  '@preact/signals': 2.12.0
  '@seriousme/openapi-schema-validator': 2.12.0
  '@types/express': 5.0.6
  '@types/luaparse': 0.2.13
  '@types/node': 26.6.13
  '@vitest/coverage-v8': 5.1.2
  ajv: 8.21.0
  aws4fetch: 1.0.20
  axe-core: 4.14.2
  bullmq: 6.9.14
  cac: 7.1.1
  cli-table3: 0.6.5
  dependency-cruiser: 18.9.1
  esbuild: 0.28.2
  express: 5.3.0
  fast-check: 5.0.1
  fastest-levenshtein: 1.0.16
  fastify: 5.12.10
  ioredis: 6.2.0
  knip: 6.63.0
  luaparse: 0.3.1
  nanotar: 0.3.0
  nx: 24.2.1
  oxfmt: 0.86.0
  oxlint: 1.101.0
  oxlint-tsgolint: 7.1.2003
  pino: 10.4.0
  playwright-core: 1.66.1
  preact: 11.3.0
  prom-client: 15.1.3
  publint: 0.3.25
  redis: 6.4.0
  reflect-metadata: 0.2.2
  smol-toml: 1.9.1
  tsup: 9.0.0
  typedoc: 0.28.20
  typedoc-plugin-markdown: 4.14.2
  # typedoc, tsup and nx need the compiler API of TypeScript 6. typescript-native checks the types.
  typescript: npm:@typescript/typescript6@6.0.2
  typescript-native: npm:typescript@7.1.2
  undici: 8.14.1
  uplot: 1.6.32
  vitepress: 1.6.4
  vitest: 5.1.2
  yaml: 2.9.1
  zod: 4.7.4

# The version in package.json#packageManager is what tools/bootstrap/run.mjs fetches. pnpm itself must not
# try to fetch or record it: the lockfile block it would write needs every platform's binary package.
pmOnFail: ignore

# Skips re-checking every locked version against registry metadata (10 s and 100 MB on a cold machine).
# pnpm still applies its release-age policy when a version is added.
trustLockfile: true

# An installation changes nothing outside the clone.
storeDir: .tools/cache/pnpm-store
cacheDir: .tools/cache/pnpm
updateNotifier: false

# No dependency may run an install script. These work without theirs.
allowBuilds:
  esbuild: false
  msgpackr-extract: false
  nx: false
