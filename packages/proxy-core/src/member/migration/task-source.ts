import type { Step } from '@undermoon/runtime';

/**
 * The state machine of a migration source. The source owns the slots until the destination has taken them. When it
 * cannot know whether that has happened, it queries the destination before serving them.
 *
 * | phase       | event             | next                                                               |
 * |-------------|-------------------|--------------------------------------------------------------------|
 * | resolving   | free              | preparing: no earlier attempt can succeed any more                 |
 * | resolving   | taken             | handed-over                                                        |
 * | resolving   | pending, no-reply | resolving, retried after a delay                                   |
 * | preparing   | ready             | copying: the destination has no keys of these slots                |
 * | preparing   | pending, no-reply | preparing, retried after a delay                                   |
 * | copying     | copied            | blocking: new commands for the slots are blocked                   |
 * | copying     | copy-failed       | preparing, after a pause                                           |
 * | blocking    | finished          | committing: the destination has caught up                          |
 * | blocking    | timed-out         | copying: commands resume; the handover is retried later            |
 * | blocking    | copy-failed       | preparing, after a pause                                           |
 * | committing  | taken             | handed-over                                                        |
 * | committing  | free, ready       | preparing: the destination rejected the handover                   |
 * | committing  | pending, no-reply | resolving: the outcome is unknown                                  |
 * | handed-over | any reply but free| handed-over, polling until the migration leaves the metadata       |
 * | handed-over | free              | preparing: the destination restarted empty, with no synced replica |
 *
 * An error reply counts as `no-reply`. Even an undermoon 0.6 destination, which lacks this protocol, may have taken the
 * slots from this proxy's predecessor. While migrations are paused the phase stays `copying`, but a handover that has
 * already started completes.
 */
export interface SourceTask {
  readonly phase:
    | 'resolving'
    | 'preparing'
    | 'copying'
    | 'blocking'
    | 'committing'
    | 'handed-over'
    /** This proxy has confirmed to the broker that it keeps the slots. */
    | 'cancelled';
  /** The number of the current transfer. Events from earlier transfers are ignored. */
  readonly attempt: number;
  /** Consecutive failures, which determine the backoff. */
  readonly failures: number;
  /** True while migrations are paused. No handover starts in that time. */
  readonly isPaused: boolean;
  /** In phase `copying`: all keys have been transferred, and only the pause delays the handover. */
  readonly isCopied: boolean;
}

/** A reply from the destination proxy. */
export type PeerStatus =
  /** The destination does not own the slots, and no earlier attempt can still succeed. */
  | 'free'
  /** The destination owns the slots. */
  | 'taken'
  /** The destination server has no keys in these slots. */
  | 'ready'
  /** The destination does not know yet. */
  | 'pending'
  /** The request failed or got an error reply. */
  | 'no-reply';

export type SourceEvent =
  | { readonly kind: 'replied'; readonly status: PeerStatus }
  /** All keys have been transferred and few writes are pending, or the transfer failed. */
  | { readonly kind: 'copied' | 'copy-failed'; readonly attempt: number }
  /** While commands are blocked: the destination has caught up, or the wait timed out. */
  | { readonly kind: 'finished' | 'timed-out'; readonly attempt: number }
  /** The delay of a `pause` effect is over, or an administrator has paused or resumed migrations. */
  | { readonly kind: 'timer' | 'paused' | 'resumed' };

export type SourceEffect =
  /** Asks the destination who owns the slots (`claim`), to get ready for a transfer, or to take the slots. */
  | { readonly kind: 'call'; readonly verb: 'claim' | 'prepare' | 'take' }
  /** Schedules a `timer` event. It is unrelated to an administrator's pause. */
  | { readonly kind: 'pause'; readonly ms: number }
  | { readonly kind: 'copy' | 'stop-copy' }
  /**
   * Waits for in-flight commands, flushes their writes to the destination and ends the transfer. Times out after
   * `ms`.
   */
  | { readonly kind: 'finish'; readonly ms: number };

type SourceStep = Step<SourceTask, SourceEffect>;

/**
 * Maximum time that each successive handover attempt blocks clients. A handover usually takes 2 to 3 ms. If it
 * takes longer, a process is probably busy for a moment, and it is better to unblock clients and retry.
 */
const BLOCK_TIMEOUTS_MS: readonly number[] = [6, 6, 6, 12, 50];
/** The limit for all further attempts. */
const BLOCK_MS_MAX = 250;
/** The bounds of the backoff after a failure. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 2000;
/** The intervals at which the destination is polled in these two phases. */
const PREPARING_PAUSE_MS = 20;
const HANDED_OVER_PAUSE_MS = 500;
/** Short, because clients are blocked until the destination replies. */
const RESOLVING_PAUSE_MS_MAX = 100;

/**
 * `isOwner` means that this proxy has served the slots without interruption, so the destination cannot have taken
 * them.
 */
export function beginSource(isOwner: boolean): SourceStep {
  const state: SourceTask = {
    phase: 'resolving',
    attempt: 0,
    failures: 0,
    isPaused: false,
    isCopied: false,
  };
  return isOwner ? prepare(state) : { state, effects: [{ kind: 'call', verb: 'claim' }] };
}

/** Checks whether commands for the slots must wait: during a handover, and while their owner is unknown. */
export function isBlocking({ phase }: SourceTask): boolean {
  return phase === 'resolving' || phase === 'blocking' || phase === 'committing';
}

/** Handles one event according to the table at `SourceTask`. */
export function stepSource(state: SourceTask, event: SourceEvent): SourceStep {
  if ('attempt' in event && event.attempt !== state.attempt) return { state, effects: [] };
  switch (event.kind) {
    case 'replied':
      return onReply(state, event.status);
    case 'copied':
      return state.phase === 'copying' ? startHandover(state) : { state, effects: [] };
    case 'copy-failed':
      if (state.phase !== 'copying' && state.phase !== 'blocking') return { state, effects: [] };
      return retry({ ...state, phase: 'preparing', attempt: state.attempt + 1, isCopied: false }, [
        { kind: 'stop-copy' },
      ]);
    case 'finished':
      if (state.phase !== 'blocking') return { state, effects: [] };
      return {
        state: { ...state, phase: 'committing' },
        effects: [{ kind: 'call', verb: 'take' }],
      };
    case 'timed-out':
      return state.phase === 'blocking'
        ? retry({ ...state, phase: 'copying' })
        : { state, effects: [] };
    case 'timer':
      return onTimer(state);
    case 'paused':
      return { state: { ...state, isPaused: true }, effects: [] };
    case 'resumed': {
      const resumed = { ...state, isPaused: false };
      return state.phase === 'copying' && state.isCopied
        ? startHandover(resumed)
        : { state: resumed, effects: [] };
    }
  }
}

/**
 * Cancels the migration at the broker's request. Returns `null` if the slot owner is not known yet. `isCancelled` is
 * false if the destination has already taken the slots.
 */
export function cancelSource(
  state: SourceTask,
): (SourceStep & { readonly isCancelled: boolean }) | null {
  if (isBlocking(state)) return null;
  if (state.phase === 'handed-over') return { state, effects: [], isCancelled: false };
  const effects: readonly SourceEffect[] = state.phase === 'copying' ? [{ kind: 'stop-copy' }] : [];
  return { state: { ...state, phase: 'cancelled' }, effects, isCancelled: true };
}

/** Handles the destination's reply. It is ignored in the phases that have no request outstanding. */
function onReply(state: SourceTask, status: PeerStatus): SourceStep {
  const { phase } = state;
  if (phase === 'copying' || phase === 'blocking' || phase === 'cancelled') {
    return { state, effects: [] };
  }
  if (status === 'taken' || (phase === 'handed-over' && status !== 'free')) {
    const next: SourceTask = { ...state, phase: 'handed-over', failures: 0 };
    return { state: next, effects: [{ kind: 'pause', ms: HANDED_OVER_PAUSE_MS }] };
  }
  if (phase === 'preparing') {
    // The destination is deleting the keys of earlier transfers, which can take a long time.
    if (status === 'pending')
      return { state, effects: [{ kind: 'pause', ms: PREPARING_PAUSE_MS }] };
    if (status !== 'ready') return retry(state);
    const next: SourceTask = { ...state, phase: 'copying', failures: 0 };
    return { state: next, effects: [{ kind: 'copy' }] };
  }
  if (status === 'free' || status === 'ready') return prepare(state);
  return retry({ ...state, phase: 'resolving' });
}

/** Repeats the request or the handover of the current phase after a delay. */
function onTimer(state: SourceTask): SourceStep {
  if (state.phase === 'resolving' || state.phase === 'handed-over')
    return { state, effects: [{ kind: 'call', verb: 'claim' }] };
  if (state.phase === 'preparing') return { state, effects: [{ kind: 'call', verb: 'prepare' }] };
  return state.phase === 'copying' ? startHandover(state) : { state, effects: [] };
}

/** Blocks clients for the handover, with a longer time limit after each failure. A pause postpones it. */
function startHandover(state: SourceTask): SourceStep {
  if (state.isPaused) return { state: { ...state, isCopied: true }, effects: [] };
  const next: SourceTask = { ...state, phase: 'blocking', isCopied: false };
  return {
    state: next,
    effects: [{ kind: 'finish', ms: BLOCK_TIMEOUTS_MS[state.failures] ?? BLOCK_MS_MAX }],
  };
}

function prepare(state: SourceTask): SourceStep {
  const next: SourceTask = { ...state, phase: 'preparing', attempt: state.attempt + 1 };
  return { state: next, effects: [{ kind: 'call', verb: 'prepare' }] };
}

/** Schedules a retry with exponential backoff. */
function retry(state: SourceTask, effects: readonly SourceEffect[] = []): SourceStep {
  const longest = state.phase === 'resolving' ? RESOLVING_PAUSE_MS_MAX : PAUSE_MS_MAX;
  const ms = Math.min(PAUSE_MS_MIN * 2 ** state.failures, longest);
  const next = { ...state, failures: Math.min(state.failures + 1, 16) };
  return { state: next, effects: [...effects, { kind: 'pause', ms }] };
}
