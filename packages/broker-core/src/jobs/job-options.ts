import type { Clock, Logger } from '@undermoon/runtime';
import type { ApplyContext } from '../core/state/command.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import type { StoreRunner } from '../store/store-runner.ts';

/** What a job needs to query proxies and change the state. */
export interface JobOptions {
  readonly runner: StoreRunner;
  readonly proxyGateway: ProxyGateway;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The options of a job that runs in rounds. */
export interface LoopOptions extends JobOptions {
  readonly context: () => ApplyContext;
  /** False for a follower and for a standby broker. */
  readonly isActive: () => boolean;
}
