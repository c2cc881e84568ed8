packages:
  - packages/*
  - apps/*
  - tools/*

# One version of each shared dependency; packages refer to it as "catalog:".
catalog:
  '@arethetypeswrong/cli': 0.18.5
  '@aws-sdk/credential-provider-node': 3.973.5
  '@bokuweb/zstd-wasm': 0.0.27
  '@changesets/cli': 2.31.1
  '@fastify/swagger-ui': 5.2.6
  '@jridgewell/trace-mapping': 0.3.31
  '@peculiar/x509': 3.1.0
  '@preact/signals': 2.12.0
  '@seriousme/openapi-schema-validator': 2.11.0
  '@types/express': 5.0.3
  '@types/node': 20.19.43
  '@vitest/coverage-v8': 4.1.12
  ajv: 8.20.0
  aws4fetch: 1.0.20
  axe-core: 4.14.1
  bullmq: 6.7.0
  cac: 7.1.0
  cli-table3: 0.6.5
  dependency-cruiser: 17.4.3
  esbuild: 0.28.2
  express: 5.1.0
  fast-check: 4.10.2
  fastest-levenshtein: 1.0.16
  fastify: 5.12.8
  ioredis: 6.0.0
  knip: 6.44.2
  # Never imported. Pinned because fastify would pull in a later version that requires Node.js 22.
  light-my-request: 6.6.0
  nanotar: 0.3.0
  nx: 24.0.6
  oxfmt: 0.79.0
  oxlint: 1.94.0
  oxlint-tsgolint: 7.0.2007
  pino: 10.4.0
  playwright-core: 1.66.1
  preact: 11.3.0
  prom-client: 15.1.3
  publint: 0.3.25
  redis: 6.3.1
  reflect-metadata: 0.2.2
  smol-toml: 1.9.1
  tsup: 9.0.0
  tsx: 4.23.15
  typedoc: 0.28.20
  typedoc-plugin-markdown: 4.14.1
  typescript: npm:@typescript/typescript6@6.0.2
  typescript-native: npm:typescript@7.0.2
  undici: 7.30.2
  uplot: 1.6.32
  vitepress: 1.6.4
  vitest: 4.1.12
  yaml: 2.9.1
  zod: 4.6.7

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
