import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { build } from 'esbuild';
import { defineConfig, type Plugin, type ViteUserConfig } from 'vitest/config';
import { selectTestFiles } from './vitest.tiers.ts';

// Tests import the workspace's packages from src, so they need no build.
const conditions = ['@undermoon/source', 'module', 'node', 'development|production'];

/**
 * Creates the vitest configuration of one workspace package.
 * @param projectDir Absolute path of the package.
 */
export function defineTests(projectDir: string, test: ViteUserConfig['test'] = {}): ViteUserConfig {
  return defineConfig({
    plugins: [bundleLoopWorker()],
    ssr: { resolve: { conditions } },
    test: {
      ...selectTestFiles(projectDir),
      pool: 'forks',
      // The files of a package share processes, so modules are loaded and optimized once instead of once per file.
      isolate: false,
      unstubEnvs: true,
      // These only stop a test that hangs. A test that cares about speed asserts it.
      testTimeout: 60_000,
      hookTimeout: 60_000,
      expect: { poll: { timeout: 55_000 } },
      ...test,
    },
  });
}

/**
 * Points the proxy's worker threads at a bundle of the current sources. Vitest does not transform code in worker
 * threads, and loading hundreds of modules through a TypeScript loader costs seconds per thread.
 */
function bundleLoopWorker(): Plugin {
  const specifier = "'../loop-worker.ts'";
  const proxyCore = path.join(import.meta.dirname, 'packages/proxy-core');
  return {
    name: 'bundle-loop-worker',
    enforce: 'pre',
    async transform(code) {
      if (!code.includes(specifier)) return null;
      const { outputFiles } = await build({
        entryPoints: [path.join(proxyCore, 'src/loop-worker.ts')],
        bundle: true,
        write: false,
        format: 'esm',
        platform: 'node',
        target: 'node20',
        conditions,
        external: ['@bokuweb/zstd-wasm'],
      });
      const bundle = outputFiles.map(({ text }) => text).join('');
      // Named by content, so that concurrent runs never replace a file that a thread is loading.
      const hash = createHash('sha256').update(bundle).digest('hex').slice(0, 16);
      const file = path.join(proxyCore, 'node_modules/.cache', `loop-worker-${hash}.mjs`);
      mkdirSync(path.dirname(file), { recursive: true });
      if (!existsSync(file)) writeFileSync(file, bundle);
      return { code: code.replace(specifier, JSON.stringify(file)), map: null };
    },
  };
}
