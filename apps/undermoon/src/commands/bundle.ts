import { gzipSync } from 'node:zlib';
import { collectBundle } from '@undermoon/admin/internal';

import { createTar } from 'nanotar';

import manifest from '../../package.json' with { type: 'json' };
import { printJson, printText } from '../output/print.ts';
import type { Call } from './broker-call.ts';
import { createPrivateFile } from './metadata.ts';
import { readSeeds } from './status-without-broker.ts';

/** `undermoon doctor --bundle`. */
export async function writeBundle({ admin, invocation }: Call): Promise<void> {
  const time = new Date().toISOString();
  const folder = `undermoon-bundle-${time.replaceAll(/[-:]|\.\d+/g, '')}`;
  const [file = `${folder}.tar.gz`] = invocation.args;
  const { files, missing } = await collectBundle({ ...admin, seeds: await readSeeds(invocation) });
  const { version: node, platform, arch } = process;
  const summary = { time, cli: manifest.version, node, platform, arch, missing };
  const entries = Object.entries({ 'manifest.json': JSON.stringify(summary, null, 2), ...files });
  const members = entries.map(([name, data]) => ({ name: `${folder}/${name}`, data }));
  await createPrivateFile(file, gzipSync(createTar(members, { attrs: { mode: '600' } })));
  if (invocation.has('json')) return printJson({ bundle: file, missing });
  for (const [name, reason] of Object.entries(missing)) printText(`missing: ${name} (${reason})`);
  printText(`bundle saved to ${file}`);
}
