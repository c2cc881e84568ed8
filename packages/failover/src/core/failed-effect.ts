import { unreachable } from '@undermoon/runtime';
import type { CoordinatorEffect } from './effect.ts';
import type { CoordinatorInput, ErrorDetail } from './event.ts';

/** An effect that produces one result event. */
export type RequestEffect = Exclude<CoordinatorEffect, { kind: 'notice' | 'forget' }>;

const NO_DETAIL: ErrorDetail = { reason: null, message: null, command: null };

/** Creates the result event for a failed effect. */
export function createFailureEvent(
  effect: RequestEffect,
  code: string,
  detail: ErrorDetail = NO_DETAIL,
): CoordinatorInput {
  switch (effect.kind) {
    case 'probe':
      return { kind: 'probe-failed', id: effect.id, address: effect.address, code };
    case 'watch-proxy':
      return { kind: 'proxy-watched', id: effect.id, address: effect.address, hasChanged: true };
    case 'check-client-ports': {
      // The check itself has failed, which says nothing against the proxy.
      const { id, address, ports } = effect;
      const error = { kind: 'unreachable', message: code } as const;
      const failures = ports.map((port) => ({ address: port, error, symptom: 'denied' }) as const);
      return { kind: 'client-ports-checked', id, address, ports, failures };
    }
    case 'inspect':
      return { kind: 'inspection-failed', id: effect.id, address: effect.address, code };
    case 'push':
      return { kind: 'push-failed', id: effect.id, address: effect.address, repl: null, code };
    case 'read-inventory':
      return { kind: 'inventory-failed', id: effect.id, code };
    case 'read-documents':
      return { kind: 'documents-failed', id: effect.id, code };
    case 'read-free-documents': {
      const { id, addresses } = effect;
      return { kind: 'free-documents', id, documents: [], unread: addresses };
    }
    case 'sync-shards':
      return { kind: 'shard-sync-failed', id: effect.id, code };
    case 'relay-user-request':
      return { kind: 'user-request-relayed', address: effect.address, cluster: null, code };
    case 'read-proxy':
      return { kind: 'proxy-document', id: effect.id, address: effect.address, document: null };
    case 'read-failures':
    case 'read-cluster':
      return { kind: 'read-failed', what: effect.kind, code };
    case 'watch':
      return { kind: 'watch-failed', id: effect.id, code };
    case 'report-failure':
      return { kind: 'report-failed', id: effect.id, address: effect.address, code };
    case 'withdraw-report':
      return { kind: 'withdrawal-failed', id: effect.id, address: effect.address };
    case 'failover':
      return { kind: 'failover-failed', id: effect.id, address: effect.address, code, ...detail };
    case 'register':
      return { kind: 'register-failed', id: effect.id, address: effect.address, code };
    case 'balance':
      return { kind: 'balanced', id: effect.id, name: effect.name, code };
    case 'commit':
      return { kind: 'commit-failed', id: effect.id, key: effect.key, code };
    case 'recover-epochs':
      return { kind: 'recovery-done', code };
    default:
      return unreachable(effect);
  }
}
