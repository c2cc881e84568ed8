import type { Step } from '@undermoon/runtime';

/**
 * What the source of a move does, step by step. It owns the slots until the destination has taken them, and it asks the
 * destination before it serves them when it cannot know that.
 *
 * | phase     | event                          | next                                                                |
 * |-----------|--------------------------------|---------------------------------------------------------------------|
 * | asking    | free                           | preparing: no earlier attempt can succeed any more                  |
 * | asking    | taken                          | given                                                               |
 * | asking    | later, silent                  | asking, again after a pause                                         |
 * | preparing | ready                          | copying: the destination has no keys of these slots                 |
 * | preparing | later, silent, unable          | preparing, again after a pause                                      |
 * | copying   | copied                         | holding: new commands for the slots wait                            |
 * | copying   | failed                         | preparing, after a pause                                            |
 * | holding   | finished                       | handing: the destination has everything, and the copy has stopped   |
 * | holding   | late                           | copying: the commands go on, and another try is made after a pause  |
 * | holding   | failed                         | preparing, after a pause                                            |
 * | handing   | taken                          | given                                                               |
 * | handing   | free, ready                    | preparing: the destination refused                                  |
 * | handing   | later, silent, unable          | asking: it may have taken them                                      |
 * | given     | taken, later, silent, unable   | given, and asks again after a pause, until the move is out of the metadata |
 * | given     | free                           | preparing: the destination's server lost its memory, and no replica had it |
 *
 * `unable` in phase `asking`: that proxy cannot take part, so it never took anything. While moves are paused, `copying` lasts;
 * a hand-over that has begun comes to its end.
 */
export interface SourceTask {
  readonly phase:
    | 'asking'
    | 'preparing'
    | 'copying'
    | 'holding'
    | 'handing'
    | 'given'
    /** This proxy has promised the broker to keep the slots. */
    | 'cancelled';
  /** The number of the present copy. News about earlier copies is ignored. */
  readonly attempt: number;
  /** How many pauses there were in a row. Each is longer than the last. */
  readonly failures: number;
  /** Somebody wants moves to rest: nothing is handed over meanwhile. */
  readonly isPaused: boolean;
  /** In phase `copying`: every key was copied, so that only the pause is in the way. */
  readonly isCopied: boolean;
}

/** The answers of the destination's proxy. */
export type PeerAnswer =
  /** It does not have the slots, and cannot take them by an earlier attempt any more. */
  | 'free'
  /** It owns the slots. */
  | 'taken'
  /** Its server has no keys of these slots. */
  | 'ready'
  /** It does not know yet. */
  | 'later'
  /** It cannot take part: it does not know this protocol. */
  | 'unable'
  | 'silent';

export type SourceEvent =
  | { readonly kind: 'answered'; readonly answer: PeerAnswer }
  /** All keys were copied and few writes are left; or the copy failed. */
  | { readonly kind: 'copied' | 'copy-failed'; readonly attempt: number }
  /** While commands wait: the destination has everything; or it took too long. */
  | { readonly kind: 'finished' | 'late'; readonly attempt: number }
  | { readonly kind: 'due' | 'paused' | 'resumed' };

export type SourceEffect =
  | { readonly kind: 'call'; readonly verb: 'claim' | 'prepare' | 'take' }
  | { readonly kind: 'pause'; readonly ms: number }
  | { readonly kind: 'copy' | 'stop-copy' }
  /**
   * Waits for the commands that clients sent before, lets the destination get all of their writes, and ends the copy.
   * After `ms` it is late.
   */
  | { readonly kind: 'finish'; readonly ms: number };

type SourceStep = Step<SourceTask, SourceEffect>;

/**
 * How long clients wait for the end of the copy at each try. It mostly takes 2 or 3 ms. If it takes longer, some process is probably
 * busy for a moment, and it is better to let clients go on than to have them wait for that.
 */
const HOLDS_MS: readonly number[] = [6, 6, 6, 12, 50];
const HOLD_MS_MAX = 250;
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 2000;
const PREPARING_PAUSE_MS = 50;
const GIVEN_PAUSE_MS = 500;
/** It is short, because clients wait for the answer. */
const ASKING_PAUSE_MS_MAX = 100;

/** `isOwner`: this proxy has served the slots all the time, so nobody can have taken them. */
export function beginSource(isOwner: boolean): SourceStep {
  const state: SourceTask = {
    phase: 'asking',
    attempt: 0,
    failures: 0,
    isPaused: false,
    isCopied: false,
  };
  return isOwner ? prepare(state) : { state, effects: [{ kind: 'call', verb: 'claim' }] };
}

export function isHolding({ phase }: SourceTask): boolean {
  return phase === 'asking' || phase === 'holding' || phase === 'handing';
}

export function stepSource(state: SourceTask, event: SourceEvent): SourceStep {
  if ('attempt' in event && event.attempt !== state.attempt) return { state, effects: [] };
  switch (event.kind) {
    case 'answered':
      return answered(state, event.answer);
    case 'copied':
      return state.phase === 'copying' ? hold(state) : { state, effects: [] };
    case 'copy-failed':
      if (state.phase !== 'copying' && state.phase !== 'holding') return { state, effects: [] };
      return again({ ...state, phase: 'preparing', attempt: state.attempt + 1, isCopied: false }, [
        { kind: 'stop-copy' },
      ]);
    case 'finished':
      if (state.phase !== 'holding') return { state, effects: [] };
      return { state: { ...state, phase: 'handing' }, effects: [{ kind: 'call', verb: 'take' }] };
    case 'late':
      return state.phase === 'holding'
        ? again({ ...state, phase: 'copying' })
        : { state, effects: [] };
    case 'due':
      return due(state);
    case 'paused':
      return { state: { ...state, isPaused: true }, effects: [] };
    case 'resumed': {
      const resumed = { ...state, isPaused: false };
      return state.phase === 'copying' && state.isCopied
        ? hold(resumed)
        : { state: resumed, effects: [] };
    }
  }
}

/** The broker wants to give the migration up. Null: it is not known yet whether that is possible. */
export function cancelSource(
  state: SourceTask,
): (SourceStep & { readonly isCancelled: boolean }) | null {
  if (isHolding(state)) return null;
  if (state.phase === 'given') return { state, effects: [], isCancelled: false };
  const effects: readonly SourceEffect[] = state.phase === 'copying' ? [{ kind: 'stop-copy' }] : [];
  return { state: { ...state, phase: 'cancelled' }, effects, isCancelled: true };
}

function answered(state: SourceTask, answer: PeerAnswer): SourceStep {
  const { phase } = state;
  if (phase === 'copying' || phase === 'holding' || phase === 'cancelled') {
    return { state, effects: [] };
  }
  if (answer === 'taken' || (phase === 'given' && answer !== 'free')) {
    const next: SourceTask = { ...state, phase: 'given', failures: 0 };
    return { state: next, effects: [{ kind: 'pause', ms: GIVEN_PAUSE_MS }] };
  }
  if (phase === 'preparing') {
    // It deletes the keys of earlier copies, which may take long.
    if (answer === 'later') return { state, effects: [{ kind: 'pause', ms: PREPARING_PAUSE_MS }] };
    if (answer !== 'ready') return again(state);
    const next: SourceTask = { ...state, phase: 'copying', failures: 0 };
    return { state: next, effects: [{ kind: 'copy' }] };
  }
  if (answer === 'free' || answer === 'ready') return prepare(state);
  if (phase === 'asking' && answer === 'unable') return again({ ...state, phase: 'preparing' });
  return again({ ...state, phase: 'asking' });
}

function due(state: SourceTask): SourceStep {
  if (state.phase === 'asking' || state.phase === 'given')
    return { state, effects: [{ kind: 'call', verb: 'claim' }] };
  if (state.phase === 'preparing') return { state, effects: [{ kind: 'call', verb: 'prepare' }] };
  return state.phase === 'copying' ? hold(state) : { state, effects: [] };
}

function hold(state: SourceTask): SourceStep {
  if (state.isPaused) return { state: { ...state, isCopied: true }, effects: [] };
  const next: SourceTask = { ...state, phase: 'holding', isCopied: false };
  return {
    state: next,
    effects: [{ kind: 'finish', ms: HOLDS_MS[state.failures] ?? HOLD_MS_MAX }],
  };
}

function prepare(state: SourceTask): SourceStep {
  const next: SourceTask = { ...state, phase: 'preparing', attempt: state.attempt + 1 };
  return { state: next, effects: [{ kind: 'call', verb: 'prepare' }] };
}

/** Tries the same again after a pause. */
function again(state: SourceTask, effects: readonly SourceEffect[] = []): SourceStep {
  const longest = state.phase === 'asking' ? ASKING_PAUSE_MS_MAX : PAUSE_MS_MAX;
  const ms = Math.min(PAUSE_MS_MIN * 2 ** state.failures, longest);
  const next = { ...state, failures: Math.min(state.failures + 1, 16) };
  return { state: next, effects: [...effects, { kind: 'pause', ms }] };
}
