import path from 'node:path';

import { listEngines, probeEngine, type Engine } from '@undermoon/runtime/node';

import type { History } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';

/**
 * Returns `file`, otherwise UNDERMOON_ENGINE, otherwise the first server in PATH that can replay the histories.
 * @throws BackupError REPLAY
 */
export async function selectEngine(
  histories: readonly History[],
  file: string | undefined,
): Promise<Engine> {
  // oxlint-disable-next-line node/no-process-env -- finding a program depends on the environment
  const env = process.env;
  const named = file ?? env['UNDERMOON_ENGINE'] ?? '';
  if (named !== '') {
    const engine = await probeEngine(path.resolve(named));
    if (engine !== null) return engine;
    throw createEngineError(histories, `${named} is not a Redis or Valkey server`);
  }
  for await (const engine of listEngines(env['PATH'])) {
    if (canReplay(histories, engine.version)) return engine;
  }
  throw createEngineError(histories, 'there is none in PATH');
}

/** @throws BackupError REPLAY unless the server with this INFO can replay the histories */
export function checkEngine(
  histories: readonly History[],
  info: ReadonlyMap<string, string>,
  subject = 'the scratch server',
): void {
  const valkey = info.get('valkey_version');
  const version = valkey === undefined ? `Redis ${info.get('redis_version')}` : `Valkey ${valkey}`;
  if (!canReplay(histories, version))
    throw createEngineError(histories, `${subject} is ${version}`);
}

/** There are several if the cluster was upgraded after a snapshot. */
function listVersions(histories: readonly History[]): string[] {
  const engines = histories.flatMap(({ root, timeline }) => [root.engine, timeline.engine]);
  return [...new Set(engines.map(({ name, version }) => `${name} ${version}`))];
}

function canReplay(histories: readonly History[], version: string): boolean {
  const own = parseVersion(version);
  // Valkey was forked from Redis 7.2.
  const fork = parseVersion('Redis 7.2').release;
  return listVersions(histories)
    .map(parseVersion)
    .every(({ isValkey, release }) =>
      isValkey === own.isValkey ? release <= own.release : own.isValkey && release <= fork,
    );
}

/** Ignores the patch version, since patches add no commands or types. */
function parseVersion(version: string): { isValkey: boolean; release: number } {
  const [, major, minor] = /(\d+)\.(\d+)/.exec(version) ?? [];
  return { isValkey: /^valkey/i.test(version), release: 1000 * Number(major) + Number(minor) };
}

function createEngineError(histories: readonly History[], problem: string): BackupError {
  if (histories.length === 0)
    return new BackupError('REPLAY', `that needs a Redis or Valkey server, but ${problem}`);
  const message = `the backup needs a server to replay it, ${listVersions(histories).join(' and ')} or later, but ${problem}. Install one, and name its binary with options.engine`;
  return new BackupError('REPLAY', message);
}
