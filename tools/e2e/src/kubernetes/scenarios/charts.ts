import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { findHelm } from '@undermoon/testkit';
import { TestedCluster } from '../cluster.ts';
import type { Scenario } from '../scenario.ts';

const STEP_MS = 300_000;
const CHARTS = fileURLToPath(
  new URL('../../../../../apps/undermoon-operator/charts/', import.meta.url),
);

/** Installation with Helm. */
export const INSTALLED: readonly Scenario[] = [
  {
    name: 'the charts install an operator and a TLS cluster that passes helm test',
    needs: ['containers', 'two nodes', 'helm'],
    run: async (scene) => {
      const { target } = scene;
      const namespace = `${scene.namespace}-charts`;
      const helm = async (...args: readonly string[]): Promise<void> => {
        const flags = ['--kubeconfig', target.kubeconfig ?? '', '--namespace', namespace];
        await promisify(execFile)(findHelm() ?? 'helm', [...args, ...flags]);
      };
      const cluster = new TestedCluster(target, namespace, 'demo', {});
      await scene.makeNamespace(namespace);
      try {
        const scope = ['--set', `watchNamespaces={${namespace}}`];
        await helm('install', 'operator', `${CHARTS}undermoon-operator`, ...scope);
        await cluster.issueCertificate('demo-tls');
        const size = [
          '--set',
          `cluster.${scene.sizeField}=2,cluster.maxMemory=64,cluster.deletionPolicy=Delete`,
        ];
        const tls = ['--set', 'cluster.tls.secretName=demo-tls'];
        await helm('install', 'demo', `${CHARTS}undermoon-cluster`, ...size, ...tls);
        const startedAt = performance.now();
        await cluster.untilReady(STEP_MS);
        const seconds = Math.round((performance.now() - startedAt) / 1000);
        await helm('test', 'demo');
        await helm('uninstall', 'demo');
        await cluster.untilGone(STEP_MS);
        await helm('uninstall', 'operator');
        return `ready after ${seconds} s`;
      } finally {
        await scene.removeNamespace(namespace);
      }
    },
  },
];
