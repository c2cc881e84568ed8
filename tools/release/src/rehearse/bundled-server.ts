import assert from 'node:assert/strict';
import { freeClusterPort } from '@undermoon/testkit';
import type { Sandbox } from './sandbox.ts';

const BUNDLED_SERVER = /@undermoon\/valkey-[\w-]+\/bin\/valkey-server/;
// TLS uses the package's OpenSSL.
const PROGRAM = `import { startCluster } from '@undermoon/local-cluster';
const cluster = await startCluster({ secure: true, smokeTest: true });
console.log(cluster.engine.file);
await cluster.stop();`;

/** For each package that comes with a server, checks it in a sandbox whose PATH has Node.js but no server. */
export const BUNDLED_SERVER_CHECKS: Readonly<Record<string, (sandbox: Sandbox) => Promise<void>>> =
  {
    undermoon: async (sandbox) => {
      const port = await freeClusterPort();
      const args = ['up', '--port', `${port}`, '--broker-port', `${port + 20}`];
      assert.match(await sandbox.run('npx', ['undermoon', ...args, '--tour']), BUNDLED_SERVER);

      await using up = await sandbox.start('undermoon', [...args, '--secure', '--json']);
      const { connect } = JSON.parse(up.firstLine) as {
        connect: { examples: { 'redis-cli': string[] } };
      };
      assert.equal(await sandbox.run('sh', ['-c', ...connect.examples['redis-cli']]), 'OK\n');
    },
    '@undermoon/local-cluster': async (sandbox) => {
      const start = (): Promise<string> =>
        sandbox.run('node', ['--input-type=module', '--eval', PROGRAM]);
      await sandbox.run('npm', ['install', '--omit=optional', '@undermoon/local-cluster']);
      await assert.rejects(start, /--include=optional/);
      await sandbox.run('npm', ['install', '--include=optional', '--ignore-scripts']);
      assert.match(await start(), BUNDLED_SERVER);
    },
  };
