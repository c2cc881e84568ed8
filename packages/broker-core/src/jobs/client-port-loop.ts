import type { LinkReport } from '@undermoon/cluster-meta';
import {
  listProxiesToCheckForClientPorts,
  reviewClientPorts,
} from '../core/operations/client-port-ops.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import type { LinkSurvey } from '../surveys/link-survey.ts';
import type { ReporterRegistry } from '../surveys/reporter-registry.ts';
import type { LoopOptions } from './job-options.ts';

interface ClientPortOptions extends LoopOptions {
  readonly reporters: ReporterRegistry;
  readonly links: LinkSurvey;
}

const INTERVAL_MS = 1000;

/** Submits `review-client-ports` for as long as a proxy is blamed or has had an outage lately. */
export class ClientPortLoop {
  readonly #options: ClientPortOptions;
  #cancel: (() => void) | null = null;
  #state: 'idle' | 'running' | 'stopped' = 'idle';

  constructor(options: ClientPortOptions) {
    this.#options = options;
  }

  /** Starts a round after the delay, unless one is due anyway. Call it at startup and after every change or report. */
  wake(delayMs: number = INTERVAL_MS): void {
    if (this.#state !== 'idle' || (this.#cancel !== null && delayMs > 0)) return;
    const { runner, clock } = this.#options;
    const isNeeded =
      this.#listReports().some(({ links }) => links.some(({ isBlamed }) => isBlamed)) ||
      [...runner.state.proxies.values()].some(({ clientOutage }) => clientOutage !== undefined);
    if (!isNeeded) return;
    this.#cancel?.();
    this.#cancel = clock.after(delayMs, () => void this.#runRound());
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cancel?.();
  }

  #listReports(): LinkReport[] {
    const { reporters, links } = this.#options;
    return reporters.listMembers().map(({ name }) => links.getCoordinatorReport(name));
  }

  async #runRound(): Promise<void> {
    const { logger, isActive } = this.#options;
    this.#cancel = null;
    this.#state = 'running';
    try {
      if (isActive()) await this.#review();
    } catch (error) {
      // The runner logs a failed save, and the next round tries again.
      logger.debug({ error }, 'failed to review client ports');
    }
    if (this.#state !== 'running') return;
    this.#state = 'idle';
    this.wake();
  }

  async #review(): Promise<void> {
    const { runner, proxyGateway, context } = this.#options;
    const proxies = listProxiesToCheckForClientPorts(runner.state, this.#listReports(), context());
    const statuses = await collectStatuses(proxies, proxyGateway.fetchStatus);
    const command = {
      kind: 'review-client-ports',
      reports: this.#listReports(),
      statuses,
    } as const;
    const { state } = runner;
    if (this.#state === 'running' && reviewClientPorts(state, command, context()).state !== state)
      await runner.run(command);
  }
}
