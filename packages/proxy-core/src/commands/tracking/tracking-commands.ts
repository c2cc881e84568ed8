// The CLIENT subcommands of client-side caching: TRACKING, CACHING, GETREDIR and TRACKINGINFO. `tracking.ts` has the
// state of a tracking client.
import { ALL_CLIENTS } from '../../session/client-filter.ts';
import { byteErrorReply, errorReply, REPLY_OK } from '../../protocol/replies.ts';
import {
  validateCaching,
  parseTracking,
  type TrackingOptions,
} from '../../session/tracking-options.ts';
import { replyWhenDone } from '../../request/reply-when-done.ts';
import type { Client, LocalClient } from '../../request/context.ts';
import type { TrackingOutcome } from './tracked-server.ts';
import { Tracking } from './tracking.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { POOL_EXHAUSTED } from '../../protocol/failure-replies.ts';

const NO_SUCH_TARGET = errorReply('ERR The client ID you want redirect to does not exist');
/** Turning tracking on or off changes the client's backend connections, but a WATCH has to stay on its own. */
const WHILE_WATCHING = errorReply(
  'ERR CLIENT TRACKING is not available between WATCH and EXEC, send it before WATCH',
);
/**
 * Dedicated connections that a tracking client needs per server: one for commands, plus one for invalidations with
 * REDIRECT.
 */
const CONNECTIONS_PER_SERVER = { own: 1, redirected: 2 } as const;

/** Handles CLIENT TRACKING. `args` are the arguments after the subcommand. */
export function tracking(client: Client, args: readonly Buffer[]): void {
  // Wait for earlier commands: they use shared connections, which are not tracked.
  client.afterReplies(() => replyWhenDone(client, (done) => changeTracking(client, args, done)));
}

/** Handles CLIENT CACHING YES|NO. */
export function caching(client: LocalClient, [mode = '']: readonly string[]): void {
  const current = client.tracking;
  // The error is '' if the command is valid.
  const error = validateCaching(current?.options ?? null, mode);
  if (current !== null && error === '') current.isCaching = true;
  client.reply(error === '' ? REPLY_OK : errorReply(error));
}

/** Resets CLIENT CACHING after the one command or transaction that it applies to. */
export function endCaching(client: Client): void {
  if (client.session.transaction !== null) return;
  const end = (): void => {
    if (client.tracking !== null) client.tracking.isCaching = false;
  };
  // A command that waits for earlier replies has not been sent yet, and still needs the flag.
  if (client.isAccepting) end();
  else client.afterReplies(end);
}

/** Handles CLIENT GETREDIR. */
export function getRedirection(client: LocalClient): void {
  client.reply(encodeClientReply(client, (writer) => writer.integer(getRedirectId(client))));
}

/** Returns the ID of the redirect target, 0 without REDIRECT, or -1 if tracking is off. */
function getRedirectId(client: LocalClient): number {
  return client.tracking === null ? -1 : client.tracking.options.redirect;
}

/** Handles CLIENT TRACKINGINFO. */
export function trackingInfo(client: LocalClient): void {
  const flags = getTrackingFlags(client);
  const reply = encodeClientReply(client, (writer) => {
    writer.map(3).bulk('flags').set(flags.length);
    for (const flag of flags) writer.bulk(flag);
    writer.bulk('redirect').integer(getRedirectId(client)).bulk('prefixes');
    const prefixes = client.tracking?.options.prefixes ?? [];
    writer.array(prefixes.length);
    for (const prefix of prefixes) writer.bulk(Buffer.from(prefix, 'latin1'));
  });
  client.reply(reply);
}

/** Disables tracking, for CLIENT TRACKING OFF and RESET. No replies may be pending. */
export function endTracking(client: Client): void {
  client.tracking?.end();
  client.tracking = null;
}

function changeTracking(
  client: Client,
  args: readonly Buffer[],
  done: (reply: Buffer) => void,
): void {
  // `outcome` has the new options, or `null` for OFF. As in Redis, an unknown REDIRECT target is reported first.
  const { redirect, outcome } = parseTracking(args, client.tracking?.options ?? null);
  const proceed = (): void => {
    if (!outcome.ok) done(byteErrorReply(outcome.message));
    else if (client.isClosed) done(REPLY_OK);
    else if (outcome.value === null) turnOff(client, done);
    else turnOn(client, outcome.value, done);
  };
  if (redirect === null) {
    proceed();
    return;
  }
  // The target of REDIRECT must exist on some event loop, and be visible to this client.
  const filter = {
    ...ALL_CLIENTS,
    ids: [redirect],
    tenant: client.session.tenant?.keyPrefix ?? null,
  };
  client.context.loops.query({ kind: 'list', filter }, (lines) => {
    if (lines.length === 0) done(NO_SUCH_TARGET);
    else proceed();
  });
}

function turnOff(client: Client, done: (reply: Buffer) => void): void {
  if (client.tracking !== null && client.watching !== null) {
    done(WHILE_WATCHING);
    return;
  }
  endTracking(client);
  done(REPLY_OK);
}

function turnOn(client: Client, options: TrackingOptions, done: (reply: Buffer) => void): void {
  const current = client.tracking;
  if (current === null && client.watching !== null) {
    done(WHILE_WATCHING);
    return;
  }
  const started = current instanceof Tracking ? current : new Tracking(client, options);
  if (current === null) client.context.tracking.add(started);
  client.tracking = started;
  started.start(options, (outcome) => {
    // `lost` means that a server is unreachable. Tracking starts there when it is back.
    if (outcome === 'on' || outcome === 'lost') {
      done(REPLY_OK);
      return;
    }
    if (current === null) endTracking(client);
    // Disconnect the client: without tracking it would keep using stale cached values.
    else client.afterReplies(() => client.endAfterReplies());
    done(createStartError(client, options, outcome));
  });
}

function createStartError(
  { context }: Client,
  { redirect }: TrackingOptions,
  outcome: Exclude<TrackingOutcome, 'on' | 'lost'>,
): Buffer {
  // 'full' means that the dedicated connections are used up. Anything else is a server's error, with its leading '-'.
  if (outcome !== 'full') return byteErrorReply(outcome.error.slice(1));
  const perServer = CONNECTIONS_PER_SERVER[redirect === 0 ? 'own' : 'redirected'];
  const limit = `dedicated_connections_max is ${context.options.dedicatedConnectionsMax}`;
  const required = `tracking needs ${perServer * context.groups.length} for this client`;
  return errorReply(`${POOL_EXHAUSTED}: ${required}, and ${limit}`);
}

function getTrackingFlags({ tracking: current }: LocalClient): string[] {
  if (current === null) return ['off'];
  const { isBroadcast, isOptIn, isOptOut, isNoLoop } = current.options;
  const flags: readonly (readonly [boolean, string])[] = [
    [true, 'on'],
    [isBroadcast, 'bcast'],
    [isOptIn, 'optin'],
    [isOptIn && current.isCaching, 'caching-yes'],
    [isOptOut, 'optout'],
    [isOptOut && current.isCaching, 'caching-no'],
    [isNoLoop, 'noloop'],
    [current.isRedirectBroken, 'broken_redirect'],
  ];
  return flags.flatMap(([isSet, flag]) => (isSet ? [flag] : []));
}
