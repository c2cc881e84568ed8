// Finds the RDB files of a directory. It must have no other Redis data, which the import would silently leave out.
import { Buffer } from 'node:buffer';
import { open, readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

import { nameSome } from '@undermoon/runtime';
import { readTextFile } from '@undermoon/runtime/node';

/** `redis-cli --cluster backup` writes this list of nodes after the last RDB file. */
const MANIFEST = 'nodes.json';
const BACKUP_FILE = /^redis-node-.*\.rdb$/;
const RDB_FILE = /\.rdb$/i;
/** Before Redis 7, one file. Since then, numbered parts and their manifest, whatever `appendfilename` is. */
const AOF_FILE = /\.aof$|\.aof\.manifest$|\.\d+\.base\.rdb$/i;
const COMPRESSED_FILE = /\.(?:rdb|aof)\.(?:gz|zst|xz|bz2|lz4|zip)$/i;
const RDB_HEADER = /^(?:REDIS\d{4}|VALKEY\d{3})/;
const RDB_HEADER_BYTES = 9;
/** Deep enough for a directory of data directories, each with an `appendonlydir`. */
const DEPTH_MAX = 2;

/**
 * Returns the files that a path stands for.
 * @throws Error if it is a directory that has none, or has other data too
 */
export async function listRdbFiles(path: string): Promise<readonly string[]> {
  if (!(await stat(path)).isDirectory()) return [path];
  const names = await listFiles(path, '', DEPTH_MAX);
  const aof = names.find((name) => AOF_FILE.test(name));
  if (aof !== undefined)
    throw new Error(
      `it has an append-only file (${aof}), whose writes a snapshot lacks. Start a server on that data with "appendonly yes", and import from the server. To import only a snapshot, pass its file`,
    );
  // The manifest says what belongs to the backup. Other files are from earlier ones.
  if (names.includes(MANIFEST))
    return parseManifest(readTextFile(join(path, MANIFEST))).map((one) => join(path, one));
  const files = names.filter((name) => RDB_FILE.test(name) && name === basename(name));
  if (files.some((name) => BACKUP_FILE.test(name)))
    throw new Error(
      `it has no ${MANIFEST}, so the backup may be incomplete. To import it anyway, pass its files`,
    );
  const others: string[] = [];
  for (const name of names)
    if (!files.includes(name) && (await hasData(join(path, name)))) others.push(name);
  if (others.length > 0)
    throw new Error(
      `only the .rdb files directly in it would be imported, but not ${nameSome(others)}. Pass each file that you need, uncompressed`,
    );
  if (files.length === 0) throw new Error('it has no .rdb files');
  return files.map((name) => join(path, name));
}

/** Checks whether the base of an append-only file has all of its data, because the parts next to it are empty. */
export async function isWholeAof(base: string): Promise<boolean> {
  const prefix = basename(base).replace(/\d+\.base\.\w+$/, '');
  const parts = (await readdir(dirname(base))).filter(
    (name) => name.startsWith(prefix) && name.endsWith('.incr.aof'),
  );
  const stats = await Promise.all(parts.map((name) => stat(join(dirname(base), name))));
  return stats.length > 0 && stats.every(({ size }) => size === 0);
}

/** Returns sorted relative paths, without hidden files, such as the `._dump.rdb` that macOS adds to archives. */
async function listFiles(root: string, folder: string, depth: number): Promise<string[]> {
  const names: string[] = [];
  for (const entry of (await readdir(join(root, folder))).toSorted()) {
    if (entry.startsWith('.') || entry === 'lost+found') continue;
    const name = join(folder, entry);
    // A broken link is an error only if it is to be imported.
    const stats = await stat(join(root, name)).catch(() => null);
    if (stats?.isDirectory() === true && depth > 0)
      names.push(...(await listFiles(root, name, depth - 1)));
    else if (stats?.isFile() ?? RDB_FILE.test(name)) names.push(name);
  }
  return names;
}

/** A file that cannot be opened is judged by its name. */
async function hasData(path: string): Promise<boolean> {
  if (RDB_FILE.test(path) || COMPRESSED_FILE.test(path)) return true;
  const file = await open(path).catch(() => null);
  if (file === null) return false;
  try {
    const { buffer } = await file.read(Buffer.alloc(RDB_HEADER_BYTES));
    return RDB_HEADER.test(buffer.toString('latin1'));
  } finally {
    await file.close();
  }
}

/** Returns the file name of each master. */
function parseManifest(text: string): string[] {
  const nodes: unknown = JSON.parse(text);
  if (!Array.isArray(nodes)) throw new Error(`${MANIFEST} is not a list of nodes`);
  const files = nodes.flatMap(({ host, port, name, replicate }: Record<string, string | null>) =>
    replicate ? [] : [`redis-node-${host}-${port}-${name}.rdb`],
  );
  if (files.length === 0) throw new Error(`${MANIFEST} lists no master`);
  return files;
}
