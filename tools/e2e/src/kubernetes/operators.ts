import type { KubernetesClient } from '@undermoon/kubernetes-client';
import { createOperator, type Operator } from '@undermoon/operator-core';
import type { LogFields, Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import type { Target } from './target.ts';

const LINES = 60;

/** An operator for one namespace that can be stopped and restarted at any time. */
export class TestedOperator {
  readonly #target: Target;
  readonly #namespace: string;
  readonly #lines: string[] = [];
  #running: { readonly operator: Operator; readonly kubernetes: KubernetesClient } | null = null;
  #starts = 0;

  constructor(target: Target, namespace: string) {
    this.#target = target;
    this.#namespace = namespace;
  }

  /** Starts the operator. `change` can wrap its Kubernetes client to inject faults. */
  async start(
    change: (kubernetes: KubernetesClient) => KubernetesClient = (same) => same,
  ): Promise<void> {
    this.#starts += 1;
    const kubernetes = change(this.#target.connect());
    const operator = createOperator({
      address: '127.0.0.1:0',
      kubernetes,
      image: 'localhost/undermoon:0.3',
      namespaces: [this.#namespace],
      leaseNamespace: this.#namespace,
      identity: `test-${this.#starts}`,
      clock: systemClock,
      logger: this.#logger(),
    });
    this.#running = { operator, kubernetes };
    await operator.listen();
  }

  /** Shuts the operator down gracefully, so that the next one becomes leader immediately. */
  async stop(): Promise<void> {
    const running = this.#running;
    this.#running = null;
    await running?.operator.close();
    await running?.kubernetes.close();
  }

  /** The most recent log lines. */
  get tail(): string {
    return this.#lines.join('\n');
  }

  forgetTail(): void {
    this.#lines.length = 0;
  }

  #logger(): Logger {
    const keep = (fields: LogFields, message: string): void => {
      const error = fields['err'] instanceof Error ? { err: fields['err'].stack } : {};
      const time = new Date().toISOString().slice(11, 23);
      this.#lines.push(`${time} ${message} ${JSON.stringify({ ...fields, ...error })}`);
      if (this.#lines.length > LINES) this.#lines.shift();
    };
    return { debug: () => undefined, info: keep, warn: keep, error: keep };
  }
}
