// Makes each target of tiers.mjs a cached nx target, named like `full-proxy`.
import { getResultFolder, TIERS } from './tiers.mjs';

/** Owns the targets that belong to no package. */
const DEFAULT_PROJECT = 'tools/repo-checks';

/** @type {Record<string, { targets: Record<string, object> }>} */
const projects = {};
for (const [tier, targets] of Object.entries(TIERS)) {
  for (const [name, { inputs, project = DEFAULT_PROJECT }] of Object.entries(targets)) {
    (projects[project] ??= { targets: {} }).targets[`${tier}-${name}`] = {
      command: `node tools/bootstrap/run-target.mjs ${tier} ${name}`,
      cache: true,
      inputs: [...inputs, { runtime: 'node tools/bootstrap/describe-machine.mjs' }],
      outputs: [`{workspaceRoot}/${getResultFolder(tier, name)}`],
    };
  }
}

export const createNodes = ['nx.json', () => [['nx.json', { projects }]]];
