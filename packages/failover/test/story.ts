import type { Heartbeat } from '@undermoon/cluster-meta';
import { step } from '../src/core/coordinator.ts';
import type { CoordinatorEffect } from '../src/core/effect.ts';
import type { CoordinatorInput } from '../src/core/event.ts';
import type { CoordinatorNotice } from '../src/core/notice.ts';
import type { CoordinatorSettings } from '../src/core/settings.ts';
import { DEFAULT_SETTINGS } from '../src/core/settings.ts';
import { newCoordinatorState } from '../src/core/state.ts';
import type { CoordinatorState } from '../src/core/state.ts';

type EffectOf<K extends CoordinatorEffect['kind']> = Extract<CoordinatorEffect, { kind: K }>;
type NoticeOf<K extends CoordinatorNotice['kind']> = Extract<CoordinatorNotice, { kind: K }>;

type Probe = Pick<EffectOf<'probe'>, 'id' | 'address'>;

const TICK_MS = 50;

/** Drives the reducer in virtual time and collects its effects. */
export class Story {
  state: CoordinatorState;
  now = 0;
  readonly effects: CoordinatorEffect[] = [];

  constructor(settings: Partial<CoordinatorSettings> = {}) {
    this.state = newCoordinatorState({ ...DEFAULT_SETTINGS, ...settings });
  }

  event(input: CoordinatorInput): this {
    const { state, effects } = step(this.state, { ...input, at: this.now, draw: 0.5 });
    this.state = state;
    this.effects.push(...effects);
    return this;
  }

  /** Delivers a probe reply. Without a heartbeat, it is that of a 0.6.2 proxy. */
  reply(probe: Probe, heartbeat: Heartbeat | null = null): this {
    return this.event({ kind: 'probe-succeeded', id: probe.id, address: probe.address, heartbeat });
  }

  /** The proxy refuses the connection. */
  miss({ id, address }: Probe): this {
    return this.event({ kind: 'probe-failed', id, address, code: 'PROXY_UNREACHABLE' });
  }

  /** Advances time in steps of 50 ms, with a tick if one is due, and calls `each` after every step. */
  pass(ms: number, each: (story: Story) => void = () => undefined): this {
    const end = this.now + ms;
    while (this.now < end) {
      this.now += TICK_MS;
      if (this.now >= this.state.pacing.nextTickAt) this.event({ kind: 'tick' });
      each(this);
    }
    return this;
  }

  /** Removes and returns the effects of one kind. */
  take<K extends CoordinatorEffect['kind']>(kind: K): EffectOf<K>[] {
    const taken = this.effects.filter((effect): effect is EffectOf<K> => effect.kind === kind);
    const rest = this.effects.filter((effect) => effect.kind !== kind);
    this.effects.length = 0;
    this.effects.push(...rest);
    return taken;
  }

  /** Removes and returns the effect of one kind. Throws unless there is exactly one. */
  one<K extends CoordinatorEffect['kind']>(kind: K): EffectOf<K> {
    const taken = this.take(kind);
    if (taken.length !== 1) throw new Error(`expected one ${kind}, got ${taken.length}`);
    return taken[0]!;
  }

  /** Removes and returns the notices of one kind. */
  notices<K extends CoordinatorNotice['kind']>(kind: K): NoticeOf<K>[] {
    const found: NoticeOf<K>[] = [];
    const rest = this.effects.filter((effect) => {
      if (effect.kind !== 'notice' || effect.notice.kind !== kind) return true;
      found.push(effect.notice as NoticeOf<K>);
      return false;
    });
    this.effects.length = 0;
    this.effects.push(...rest);
    return found;
  }
}
