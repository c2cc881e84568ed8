/** The result of a reducer: the next state, and the effects for the caller to perform in order. */
export interface Step<State, Effect> {
  readonly state: State;
  readonly effects: readonly Effect[];
}
