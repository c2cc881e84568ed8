// The stock plugin `audit-log`, which writes one JSON line for each command, login and denial.
import type { Buffer } from 'node:buffer';
import { escapeBytes } from '@undermoon/resp/internal';
import type { ClientInfo } from '../client-info.ts';
import { isOutcomeUnknown } from '../commands/fan-out/send-by-key.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { AuditLogSettings } from '../options/stock-plugin-options.ts';
import type { Command, Denial } from '../plugins/api/plugin.ts';
import type { CommandObserver, InternalPlugin, ObservedCall } from '../plugins/command-observer.ts';
import { errorReply, isError } from '../protocol/replies.ts';
import type { CountEvent } from '../stats/plugin-counters.ts';
import { AnonymousRecords } from './anonymous-records.ts';
import { AuditFile } from './audit-file.ts';

/** The maximum number of keys, and of arguments, in a record. Clients that have not logged in get fewer. */
const ITEMS_MAX = 256;
const ANONYMOUS_ITEMS_MAX = 1;
const ITEM_BYTES_MAX = 256;
/** Only an error's code is recorded, since its text can quote arguments. Scripts can make up codes of any length. */
const ERROR_CODE = /^[A-Z]{2,16}(?=\s|$)/;

/** How a command ended. 'unknown' means that it may have run. The last three fields describe a denial. */
interface Outcome {
  readonly outcome: 'ok' | 'error' | 'denied' | 'unknown';
  readonly error?: string | undefined;
  readonly reason?: Denial['reason'];
  readonly plugin?: string | undefined;
  readonly username?: string | undefined;
}

type Recorded = Pick<Command, 'name' | 'keys' | 'args' | 'categories'>;

const LOGIN: Recorded = { name: 'auth', keys: [], args: [], categories: [] };

/** Creates the audit log of one thread, as two plugins, because `match` does not apply to logins and denials. */
export function createAuditLog(
  settings: AuditLogSettings,
  { logger, clock }: ProxyOptions,
  count: CountEvent,
): readonly InternalPlugin[] {
  const file = new AuditFile(settings, logger, count);
  // The commands that `onDenied` has recorded, so that their observer does not record them again.
  const denied = new WeakSet<Command>();
  const anonymous = new AnonymousRecords(clock, (reason, suppressed) =>
    file.append(`${JSON.stringify({ time: new Date(clock.now()), reason, suppressed })}\n`),
  );
  const record = (
    command: Recorded,
    client: ClientInfo,
    timeMs: number,
    outcome: Outcome,
  ): void => {
    const isAnonymous = client.user === null;
    // Anyone can cause these records, so only a few per reason and minute are written.
    if (isAnonymous && !anonymous.admit(outcome.reason ?? 'unauthenticated')) return;
    const detail = {
      hasArgs: settings.args,
      itemsMax: isAnonymous ? ANONYMOUS_ITEMS_MAX : ITEMS_MAX,
    };
    file.append(formatRecord(command, client, timeMs, outcome, detail));
  };
  const onDenied = (denial: Denial, command: Command, client: ClientInfo): void => {
    const { reason, plugin, username } = denial;
    denied.add(command);
    const error = findCode(denial.error);
    record(command, client, clock.now(), { outcome: 'denied', error, reason, plugin, username });
  };
  const observe = ({ command, client }: ObservedCall): CommandObserver => {
    const timeMs = clock.now();
    const finish = (outcome: Outcome): void => {
      if (!denied.has(command)) record(command, client, timeMs, outcome);
    };
    return {
      needsBytes: false,
      onReply(reply) {
        // `null` is a reply that was streamed to the client, which an error never is.
        if (reply === null || !isError(reply)) finish({ outcome: 'ok' });
        else
          finish({
            outcome: isOutcomeUnknown(reply) ? 'unknown' : 'error',
            error: findCode(reply.toString('latin1', 1, 20)),
          });
      },
      end(error) {
        finish({ outcome: mayHaveRun(error) ? 'unknown' : 'error' });
      },
    };
  };
  const onLogin = (client: ClientInfo): void =>
    record(LOGIN, client, clock.now(), { outcome: 'ok' });
  const close = (): Promise<void> => {
    anonymous.endPeriod();
    return file.close();
  };
  const name = 'audit-log';
  return [
    { plugin: { name, setup: () => file.check(), close, onDenied }, onLogin },
    { plugin: { name, match: settings.match }, observe },
  ];
}

function formatRecord(
  { name, keys, args, categories }: Recorded,
  client: ClientInfo,
  timeMs: number,
  outcome: Outcome,
  { hasArgs, itemsMax }: { readonly hasArgs: boolean; readonly itemsMax: number },
): string {
  // What the servers do not know as a command is often a password that was typed in the wrong place.
  const isUnknown = categories.length === 0 && outcome.outcome !== 'ok';
  const line = JSON.stringify({
    time: new Date(timeMs),
    client: client.address,
    clientId: client.id,
    user: client.user,
    tenant: client.keyPrefix,
    database: client.database,
    command: isUnknown ? null : name,
    keys: formatItems(keys.slice(0, itemsMax)),
    keyCount: keys.length > itemsMax ? keys.length : undefined,
    args: hasArgs && !isUnknown ? formatItems(args.slice(0, itemsMax)) : undefined,
    ...outcome,
    username: outcome.username?.slice(0, ITEM_BYTES_MAX),
  });
  // `AuditFile` counts one byte per character, so the line must be ASCII.
  return `${line.replaceAll(/[^ -~]/g, escapeCharacter)}\n`;
}

function findCode(error: string): string {
  return ERROR_CODE.exec(error)?.[0] ?? 'ERR';
}

function formatItems(items: readonly Buffer[]): readonly string[] {
  return items.map((item) => {
    const text = escapeBytes(item.subarray(0, ITEM_BYTES_MAX));
    return item.length > ITEM_BYTES_MAX ? `${text}... (${item.length} bytes)` : text;
  });
}

function escapeCharacter(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/**
 * Checks whether a command may have run, given why its reply is missing. `undefined`: it was sent, but not observed.
 */
function mayHaveRun(error: string | undefined): boolean {
  return (
    error === undefined || error === 'connection closed' || isOutcomeUnknown(errorReply(error))
  );
}
