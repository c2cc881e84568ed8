import type { RespWriter } from '@undermoon/resp';
import type { Clock, LoginThrottle } from '@undermoon/runtime';
import type { Secret } from '@undermoon/runtime/node';
import type { SentinelView } from '../../control/sentinel-view.ts';

/** What the clients of a Sentinel port share. */
export interface SentinelContext {
  readonly clock: Clock;
  /** The monotonic time from which INFO counts the uptime. */
  readonly startedMs: number;
  /** The password of the Sentinel port, or `null` if clients need no login. */
  readonly password: Secret | null;
  readonly throttle: LoginThrottle;
  readonly connections: { readonly size: number };
}

/** The state of one client of the Sentinel port. */
export class SentinelSession {
  readonly context: SentinelContext;
  readonly id: number;
  /** The client's "host:port". */
  readonly peer: string;
  readonly ip: string;
  /** The channels and patterns that the client has subscribed to, decoded as latin1. */
  readonly channels: Set<string> = new Set();
  readonly patterns: Set<string> = new Set();
  protocol: 2 | 3 = 2;
  name = '';
  isAuthenticated: boolean;
  /** Set to close the connection after the current reply. */
  isEnding = false;

  constructor(context: SentinelContext, id: number, peer: string) {
    this.context = context;
    this.id = id;
    this.peer = peer;
    this.ip = peer.slice(0, peer.lastIndexOf(':'));
    this.isAuthenticated = context.password === null;
  }

  get subscriptionCount(): number {
    return this.channels.size + this.patterns.size;
  }
}

/** One command, whose name is `args[0]`, and the writer for its reply. */
export interface SentinelCall {
  readonly session: SentinelSession;
  readonly args: readonly Buffer[];
  readonly writer: RespWriter;
}

/**
 * An entry of the allow list. `runWithView` first waits for a current view of the cluster's proxies. `isLogin` subjects
 * a command to the delay after failed logins.
 */
export type SentinelCommand = {
  /** As in Redis: the number of arguments including the name, or the negated minimum. */
  readonly arity: number;
} & (
  | { readonly run: (call: SentinelCall) => unknown; readonly isLogin?: boolean }
  | { readonly runWithView: (call: SentinelCall, view: SentinelView) => unknown }
);
