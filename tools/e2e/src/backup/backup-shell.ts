import { existsSync, mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { LocalCluster } from '@undermoon/local-cluster';
import { startRedis } from '@undermoon/testkit';
import { type Contents, readContents } from '../chaos/contents.ts';
import { programFile } from '../programs.ts';
import { runTool } from '../run-tool.ts';
import { WAIT } from './backup-testbed.ts';
import type { MemoryArchive } from './memory-archive.ts';

/** What a command has told its user. */
export interface Outcome {
  readonly code: number;
  /** Its stdout and stderr. */
  readonly text: string;
  /** The keys to write by database, from the printed plan. */
  readonly planned: Readonly<Record<number, number>>;
}

/** An administrator's shell with the built `undermoon`, in a directory that has a copy of an archive as `archive`. */
export class BackupShell {
  readonly #directory: string;
  readonly #env: NodeJS.ProcessEnv;

  constructor(cluster: LocalCluster, archive: MemoryArchive) {
    this.#directory = mkdtempSync(path.join(cluster.directory, 'shell-'));
    const [bin, keyFile] = [path.join(this.#directory, 'bin'), path.join(this.#directory, 'key')];
    archive.saveTo(path.join(this.#directory, 'archive'));
    writeFileSync(keyFile, archive.connect().key, { mode: 0o600 });
    mkdirSync(bin);
    symlinkSync(programFile('undermoon'), path.join(bin, 'undermoon'));
    this.#env = {
      PATH: [bin, path.dirname(process.execPath), process.env['PATH']].join(path.delimiter),
      UNDERMOON_BROKER: cluster.brokerUrl,
      UNDERMOON_BACKUP_KEY_FILE: keyFile,
      UNDERMOON_ENGINE: cluster.engine.file,
    };
  }

  async run(line: string): Promise<Outcome> {
    const options = { ...WAIT, cwd: this.#directory, env: this.#env };
    const { code, stdout, stderr } = await runTool('sh', ['-c', line], options);
    const rows = [...stdout.matchAll(/^ *(\d+) +([1-9]\d*) /gm)];
    const planned = Object.fromEntries(rows.map(([, id, keys]) => [Number(id), Number(keys)]));
    return { code, text: stdout + stderr, planned };
  }

  /** Exports with these flags, and reads the file with a plain server. The contents are empty if there is no file. */
  async export(flags = ''): Promise<Outcome & { readonly contents: Contents }> {
    await using server = await startRedis();
    const file = path.join(server.dataDir, 'dump.rdb');
    const outcome = await this.run(`undermoon backup export archive '${file}' ${flags}`);
    if (existsSync(file)) await server.restart();
    return { ...outcome, contents: await readContents(server.address) };
  }
}

/** Returns the first match in a command's output, such as a flag that it offers. Throws if there is none. */
export function findOffer({ text }: Outcome, pattern: RegExp): string {
  const found = pattern.exec(text)?.[0];
  if (found === undefined) throw new Error(`no ${pattern} in:\n${text}`);
  return found;
}
