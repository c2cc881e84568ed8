import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { findHelm } from '@undermoon/testkit';
import { CURRENT } from '../previous-release/checkout.ts';
import type { Target } from './target.ts';

/** Runs Helm and kubectl in one namespace. */
export class Helm {
  readonly #flags: readonly string[];

  constructor({ kubeconfig }: Target, namespace: string) {
    this.#flags = ['--kubeconfig', kubeconfig ?? '', '--namespace', namespace];
  }

  /** Installs or upgrades the release `operator`, or that of a cluster, with the charts of a checkout. */
  install(release: string, values: string, root: string = CURRENT): Promise<string> {
    const name = `undermoon-${release === 'operator' ? 'operator' : 'cluster'}`;
    const chart = path.join(root, 'apps/undermoon-operator/charts', name);
    const args = ['upgrade', '--install', '--reuse-values', release, chart, '--set', values];
    return this.#run(findHelm() ?? 'helm', args);
  }

  run(line: string): Promise<string> {
    return this.#run(findHelm() ?? 'helm', line.split(' '));
  }

  kubectl(line: string): Promise<string> {
    return this.#run('kubectl', line.split(' '));
  }

  async #run(program: string, args: readonly string[]): Promise<string> {
    return (await promisify(execFile)(program, [...this.#flags, ...args])).stdout;
  }
}
