// UMCTL PROBE, which needs no login. Its reply therefore identifies a master by slots, and contains no address.
import type { SlotRanges } from '@undermoon/slots';
import {
  arrayOf,
  BOOLEAN,
  type JsonOutcome,
  nullable,
  objectOf,
  readJsonText,
} from '../json/form.ts';
import { SLOT_RANGES } from '../json/tagged-slots.ts';
import { TEXT } from './proxy-report.ts';

/** The command to send on a new connection to a port for clients. */
export const PROBE_COMMAND: readonly string[] = ['UMCTL', 'PROBE'];

/** How long a proxy waits for its backends before it replies to a probe. A caller must wait longer. */
export const PROBE_WAIT_MS = 1000;

/** What a client would get for the keys of one backend. */
export interface ProbedBackend {
  /** The first of the slot ranges that the port routes to it. */
  readonly slots: SlotRanges;
  /** It is another proxy, to which the port forwards commands. Those are listed only if they fail. */
  readonly isPeer: boolean;
  /** Why a read fails, or `null` if it succeeds. */
  readonly readError: string | null;
  /** Why a write fails, or `null` if no reason was found. */
  readonly writeError: string | null;
}

/** The reply to `UMCTL PROBE`. */
export interface ProbeReply {
  /** Every master that has slots on this port, and the peers that fail. */
  readonly backends: readonly ProbedBackend[];
}

const REPLY = objectOf<ProbeReply>({
  backends: [
    'backends',
    arrayOf(
      objectOf<ProbedBackend>({
        slots: ['slots', SLOT_RANGES],
        isPeer: ['peer', BOOLEAN],
        readError: ['read_error', nullable(TEXT)],
        writeError: ['write_error', nullable(TEXT)],
      }),
    ),
  ],
});

/** Encodes the reply to `UMCTL PROBE`, which is JSON in a bulk string. */
export function encodeProbeReply(reply: ProbeReply): string {
  return JSON.stringify(REPLY.write(reply));
}

/** Parses the reply to `UMCTL PROBE`. Unknown fields are ignored. */
export function parseProbeReply(text: string): JsonOutcome<ProbeReply> {
  return readJsonText(REPLY, text);
}

/** Checks whether an error reply to `UMCTL` comes from a proxy that lacks the subcommand, such as one of undermoon 0.6. */
export function isUnknownSubcommand(error: string): boolean {
  return /^(?:ERR )?Invalid sub command/.test(error);
}

/** Explains an error reply to `UMCTL` that no proxy of any version sends. Returns `null` for other errors. */
export function explainForeignReply(error: string): string | null {
  const isForeign = /^ERR unknown command .UMCTL\b/i.test(error);
  return isForeign ? 'another program has the port, probably a Redis server' : null;
}
