import type { ProxyOptions } from '../options/options.ts';
import type { ServingLoop } from '../serving/serving-loop.ts';
import type { LoopThread } from './loop-thread.ts';

type Login = NonNullable<ProxyOptions['upstreamLogin']>;

/** Gives the current upstream login to all event loops, and returns the function that gives them later ones. */
export function shareLogins(
  { upstreamLogin }: ProxyOptions,
  mainLoop: ServingLoop,
  threads: readonly LoopThread[],
): (login: Login) => void {
  const share = (login: Login): void => {
    mainLoop.useUpstreamLogin(login);
    for (const thread of threads) thread.send({ kind: 'upstream-login', login });
  };
  // It may have changed while the threads were starting.
  if (upstreamLogin !== null) share(upstreamLogin);
  return share;
}
