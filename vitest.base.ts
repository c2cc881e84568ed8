import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { build } from 'esbuild';
import { defineConfig, type Plugin, type ViteUserConfig } from 'vitest/config';
import { selectServer } from './tools/bootstrap/select-server.mjs';
import { isCoverageRun } from './tools/testkit/src/tier-size.ts';
import { listTestPatterns } from './vitest.tiers.ts';

// Tests import the workspace's packages from src, so they need no build.
const conditions = ['@undermoon/source', 'module', 'node', 'development|production'];

// The server that `npm test` fetches on a machine that has none.
const FETCHED_PROGRAMS = path.join(import.meta.dirname, '.tools/bin');
if (!process.env['PATH']?.includes(FETCHED_PROGRAMS))
  process.env['PATH'] += path.delimiter + FETCHED_PROGRAMS;
selectServer(import.meta.dirname, process.env);

const GUARD_EACH_TEST = path.join(import.meta.dirname, 'tools/testkit/src/guard-each-test.ts');
const SEED_PROPERTIES = path.join(import.meta.dirname, 'tools/testkit/src/seed-properties.ts');

/** Returns the environment that preloads these modules of the testkit into the processes that tests start. */
function preload(files: readonly string[]): Record<string, string> {
  const flags = [...files, ...(isCoverageRun() ? ['record-coverage.cjs'] : [])].map(
    (file) =>
      `--require=${JSON.stringify(path.join(import.meta.dirname, 'tools/testkit/src', file))}`,
  );
  return flags.length === 0 ? {} : { NODE_OPTIONS: flags.join(' ') };
}

/** The timed and long tiers run the programs as users do. */
const tunesPrograms = !/timed|long|drill|browser/.test(
  process.env['UNDERMOON_TEST_TIERS'] ?? 'long',
);

/**
 * Creates the vitest configuration of one package, or of the workspace.
 * @param projectDir Its absolute path.
 */
export function defineTests(projectDir: string, test: ViteUserConfig['test'] = {}): ViteUserConfig {
  const hasProperties =
    projectDir === import.meta.dirname ||
    existsSync(path.join(projectDir, 'node_modules/fast-check'));
  return defineConfig({
    plugins: [bundleProxyEntries()],
    ssr: { resolve: { conditions } },
    test: {
      include: listTestPatterns(),
      setupFiles: [
        GUARD_EACH_TEST,
        ...(process.env['UNDERMOON_TEST_TIERS'] && hasProperties ? [SEED_PROPERTIES] : []),
      ],
      env: preload(tunesPrograms ? ['no-optimizer.cjs'] : []),
      pool: 'forks',
      // The files of a package share processes, so modules are loaded and optimized once instead of once per file.
      isolate: false,
      unstubEnvs: true,
      // Transforming the sources takes longer than most single test files.
      fsModuleCache: true,
      // These only stop a test that hangs. A test that cares about speed asserts it.
      testTimeout: 60_000,
      hookTimeout: 60_000,
      expect: { poll: { timeout: 55_000, interval: 20 } },
      ...test,
    },
  });
}

const PROXY_CORE = path.join(import.meta.dirname, 'packages/proxy-core');
const BUNDLE_DIR = path.join(PROXY_CORE, 'node_modules/.cache');
const WORKER_SPECIFIER = "'../loop-worker.ts'";
const PROCESS_SPECIFIER = "'proxy-process.ts'";

/**
 * Points the proxy's worker threads, and its child process in tests, at bundles of the current sources. Vitest does not
 * transform their code, and loading hundreds of modules through a TypeScript loader costs seconds of CPU per thread.
 */
function bundleProxyEntries(): Plugin {
  return {
    name: 'bundle-proxy-entries',
    enforce: 'pre',
    configureVitest(context) {
      // The result depends on every source in the bundle, so it must not be cached.
      context.defineCacheKeyGenerator(({ sourceCode }) =>
        hasEntry(sourceCode) ? false : undefined,
      );
    },
    async transform(code) {
      if (!hasEntry(code)) return null;
      const isProcess = code.includes(PROCESS_SPECIFIER);
      const worker = store(await bundle('src/loop-worker.ts'));
      if (!isProcess) return { code: code.replace(WORKER_SPECIFIER, worker), map: null };
      const program = await bundle('test/lease/proxy-process.ts');
      const file = store(program.replace('"./loop-worker.js"', worker));
      return { code: code.replace(PROCESS_SPECIFIER, file), map: null };
    },
  };
}

function hasEntry(code: string): boolean {
  return code.includes(PROCESS_SPECIFIER) || code.includes(WORKER_SPECIFIER);
}

async function bundle(entry: string): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [path.join(PROXY_CORE, entry)],
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    conditions,
    ...(isCoverageRun() && { sourcemap: 'inline', sourcesContent: false, outdir: BUNDLE_DIR }),
    external: ['@bokuweb/zstd-wasm'],
  });
  return outputFiles.map(({ text }) => text).join('');
}

/** Writes a bundle to the cache, and returns its path as a string literal. */
function store(code: string): string {
  // Named by content, so that concurrent runs never replace a file that a thread is loading.
  const hash = createHash('sha256').update(code).digest('hex').slice(0, 16);
  const file = path.join(BUNDLE_DIR, `proxy-${hash}.mjs`);
  mkdirSync(path.dirname(file), { recursive: true });
  if (!existsSync(file)) writeFileSync(file, code);
  return JSON.stringify(file);
}
