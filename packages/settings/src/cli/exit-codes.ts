/** The exit codes of every program. `partial`: something was changed, but the result is not the planned one, or not yet. */
export const EXIT_CODES = { ok: 0, failure: 1, usage: 2, partial: 4 } as const;
