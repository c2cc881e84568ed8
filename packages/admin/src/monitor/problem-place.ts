// Finds the host and the shards of a problem while the metadata still has them, so that the timeline keeps them.
import type { ProblemEvent } from '@undermoon/broker-api/client';
import { getAddressHost, parseNodeAddress } from '@undermoon/cluster-meta';

import { findHostName } from '../status/judge/links.ts';
import type { Problem } from '../status/problem.ts';
import type { ProxyStatus, Snapshot } from '../status/snapshot.ts';

type Place = Pick<ProblemEvent['problem'], 'proxy' | 'hosts' | 'shards'>;

/** Returns the problems with `hosts` completed from their subjects, by the names that the timeline uses. */
export function addProblemHosts(snapshot: Snapshot, problems: readonly Problem[]): Problem[] {
  const locator = new ProblemLocator(snapshot);
  return problems.map((problem) => ({ ...problem, hosts: locator.locate(problem).hosts ?? [] }));
}

/** Locates the problems of one snapshot. */
export class ProblemLocator {
  readonly #snapshot: Snapshot | null;
  #owners: ReadonlyMap<string, ProxyStatus> | undefined;

  constructor(snapshot: Snapshot | null) {
    this.#snapshot = snapshot;
  }

  /** Completes the place of a problem from its subject. */
  locate({ subject, hosts, shards }: Pick<Problem, 'subject' | 'hosts' | 'shards'>): Place {
    const proxy = this.#findProxy(subject);
    const own = proxy?.nodes.filter(({ address }) =>
      [address, proxy.address].some((each) => each === subject),
    );
    const ids = shards ?? own?.flatMap(({ shard }) => shard ?? []) ?? [];
    const host = proxy?.host ?? this.#findMember(subject)?.host;
    const names = (hosts ?? (host === undefined ? [] : [host])).map((each) => this.#nameHost(each));
    return {
      ...(proxy && { proxy: proxy.address }),
      ...(names.length > 0 && { hosts: [...new Set(names)] }),
      ...(ids.length > 0 && { shards: [...new Set(ids)] }),
    };
  }

  /** Checks whether a proxy, a server or a member of the control plane is part of the installation. */
  has(subject: string): boolean {
    return (this.#findProxy(subject) ?? this.#findMember(subject)) !== undefined;
  }

  #findProxy(subject: string): ProxyStatus | undefined {
    this.#owners ??= new Map(
      this.#snapshot?.proxies.flatMap((proxy) =>
        [proxy, ...proxy.nodes].map(({ address }) => [address, proxy] as const),
      ),
    );
    return this.#owners.get(subject);
  }

  #findMember(subject: string): { readonly host: string } | undefined {
    return this.#snapshot?.controlPlane?.members.find(({ name }) => name === subject);
  }

  #nameHost(name: string): string {
    const address = parseNodeAddress(name);
    const host = address === null ? name : getAddressHost(address);
    return this.#findProxy(name)?.host ?? findHostName(this.#snapshot?.proxies ?? [], host);
  }
}
