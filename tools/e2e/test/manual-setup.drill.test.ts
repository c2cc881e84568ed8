// Runs the commands of docs/guides/manual-setup.md on loopback addresses. Namespaces keep the ports private, and end
// all processes with the shell. It runs alone, because three machines with TLS take both cores while they start.
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { findEngine, findEtcd, findProgram } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { findLabBlocker } from '../src/chaos/enter-lab.ts';
import { programFile } from '../src/programs.ts';
import { runTool } from '../src/run-tool.ts';

const GUIDE = new URL('../../../docs/guides/manual-setup.md', import.meta.url);
const etcd = findEtcd();
const hasTools = ['openssl', 'redis-cli'].every((name) => findProgram(name) !== null);

function readBlocks(root: string): (string | undefined)[] {
  const text = readFileSync(GUIDE, 'utf8')
    .replaceAll('10.0.0.', '127.0.0.')
    .replaceAll('/etc/undermoon/credentials', `${root}/$ADDRESS`)
    .replaceAll('/var/lib/undermoon', `${root}/$ADDRESS/data`);
  const blocks = [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block);
  expect(blocks).toHaveLength(6);
  return blocks;
}

function buildLocalScript(root: string): string {
  const [start, create] = readBlocks(root);
  return `ip link set lo up
    mkdir node_modules && ln -s ${root} node_modules/.bin
    { ${start} } >&2
    for port in /dev/tcp/127.0.0.1/{6001,7001,7799}; do
      until (: < $port) 2> /dev/null; do sleep 1; done
    done
    ${create}`;
}

function buildSecureScript(root: string): string {
  const [credentials, variables = '', start, create] = readBlocks(root).slice(2);
  return `ip link set lo up
    ${credentials}
    for host in 127.0.0.{3,2,1}; do
      ${variables.replace('127.0.0.1', '$host')}
      { ${start} } >&2
    done
    for port in /dev/tcp/127.0.0.{1,2,3}/{6001,7001,7002,7799,9699}; do
      until (: < $port) 2> /dev/null; do sleep 1; done
    done
    ${create}
    redis-cli -p 6001 ping`;
}

it.skipIf(etcd === null || !hasTools || findLabBlocker() !== null).each([
  { name: 'one machine', buildScript: buildLocalScript, output: /demo: healthy.*\nOK\n/s },
  {
    name: 'three machines with TLS',
    buildScript: buildSecureScript,
    output: /demo: healthy.*\nOK\nERR TLS required/s,
  },
])(
  'the manual setup guide ends with a healthy cluster on $name',
  { timeout: 540_000 },
  async ({ buildScript, output }) => {
    const root = mkdtempSync(path.join(tmpdir(), 'undermoon-manual-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    symlinkSync(etcd!, path.join(root, 'etcd'));
    symlinkSync(findEngine().path, path.join(root, 'redis-server'));
    for (const suffix of ['', '-broker', '-coordinator', '-proxy'] as const)
      symlinkSync(programFile(`undermoon${suffix}`), path.join(root, `undermoon${suffix}`));
    const env = {
      PATH: `${root}:${process.env['PATH']}`,
      // All loopback connections come from 127.0.0.1, which only one of the certificates names.
      ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION: 'true',
      // Eighteen processes start at once, which must not cause elections or failovers.
      ETCD_ELECTION_TIMEOUT: '5000',
      UNDERMOON_ETCD_TIMEOUT_MS: '10000',
      // Nothing restarts a broker here.
      UNDERMOON_STORAGE_START_TIMEOUT_MS: '480000',
    };
    const user = process.getuid?.() === 0 ? [] : ['--map-root-user'];
    const shell = ['timeout', '480', 'bash', '--norc', '-ec', buildScript(root)];
    const argv = [...user, '--net', '--pid', '--kill-child', '--mount-proc', ...shell];
    const { stdout, stderr } = await runTool('unshare', argv, {
      timeoutMs: 520_000,
      cwd: root,
      env,
    });
    expect(stdout, stderr).toMatch(output);
  },
);
