import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { convertDump } from '@undermoon/replication-stream';
import { encodeCommand } from '@undermoon/resp';
import { type KeySelector, isNameSelected } from '../protocol/key-selector.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import type { ServerLink } from '../protocol/server-link.ts';

/** The form of the DUMP payloads that a server can read. See `convertDump` of `@undermoon/replication-stream`. */
export interface DumpFormat {
  readonly rdbVersion: number;
  readonly isListpackPadded: boolean;
}

const DUMP_FOOTER_BYTES = 10;
/** The size of a stream value whose encoding depends on `DumpFormat.isListpackPadded`. */
const SAMPLE_BYTES = 16_378;
/** Every slot has a hash tag that is a number below this one. */
const TAG_MAX = 110_000;
const BUILD_FIELDS = /^(?:\w+_version|redis_build_id):.*/gm;

/**
 * Returns the commands of a transaction that dumps a sample value, which exists only within it. Pass the reply to
 * DUMP, the second element of the reply to EXEC, to `detectDumpFormat`.
 * @param key An unused key.
 */
export function buildFormatProbe(key: string): readonly (readonly [string, ...string[]])[] {
  const sample = 'v'.repeat(SAMPLE_BYTES);
  return [['MULTI'], ['XADD', key, '*', 'field', sample], ['DUMP', key], ['UNLINK', key], ['EXEC']];
}

/** Detects a server's format from the sample that `buildFormatProbe` has dumped. */
export function detectDumpFormat(sample: Buffer): DumpFormat {
  const rdbVersion = sample.readUInt16LE(sample.length - DUMP_FOOTER_BYTES);
  const padded = convertDump(sample, rdbVersion, true);
  return { rdbVersion, isListpackPadded: 'payload' in padded && padded.payload === sample };
}

/**
 * Returns the format that the source's payloads must be converted to, or `null` if both servers are the same build.
 * That RESTORE accepts a payload proves nothing: the server may crash when it reads the value. If a link fails, the
 * promise never settles.
 */
export async function fetchTargetFormat(
  source: ServerLink,
  destination: ServerLink,
  isMoving: KeySelector,
): Promise<DumpFormat | null> {
  const [from, to] = await Promise.all([fetchBuild(source), fetchBuild(destination)]);
  if (from === to) return null;
  const commands = buildFormatProbe(findUnusedKey(isMoving)).map((args) => encodeCommand(args));
  return new Promise((resolve) => {
    const onReply = (bytes: Buffer, start: number): void => {
      const reply = new ReplyReader(bytes, start);
      reply.header();
      reply.skip();
      resolve(detectDumpFormat(Buffer.from(reply.text(), 'latin1')));
    };
    destination.send(Buffer.concat(commands), onReply, { skipped: commands.length - 1 });
  });
}

async function fetchBuild(link: ServerLink): Promise<string> {
  return String((await link.call(['INFO', 'server'])).match(BUILD_FIELDS));
}

/** Picks a key in the transferred slots, if there are any, because the destination's clients do not see those yet. */
function findUnusedKey(isMoving: KeySelector): string {
  let tag = 0;
  while (tag < TAG_MAX && !isNameSelected(isMoving, `{${tag}}`)) tag++;
  return `{${tag}}${randomUUID()}`;
}
