import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useId, useRef } from 'preact/hooks';

import { Icon, type IconName } from './icon.tsx';

/** Selects both a colour and an icon. */
export type Tone = 'ok' | 'info' | 'warning' | 'critical' | 'neutral';

interface Parent {
  children?: ComponentChildren;
}

/** A short state, such as the health of a proxy. */
export function Badge({ tone, children }: Parent & { tone: Tone }) {
  return (
    <span class={`badge ${tone}`}>
      <Icon name={tone} />
      {children}
    </span>
  );
}

/** The heading of a view, with its controls as children. */
export function PageHeader({ title, children }: Parent & { title: string }) {
  return (
    <div class="page-header row">
      <h1>{title}</h1>
      {children}
    </div>
  );
}

/** A region that is named by its title. */
export function Card(props: Parent & { title: string; hint?: string; aside?: ComponentChildren }) {
  const id = useId();
  return (
    <section class="card" aria-labelledby={id}>
      <header>
        <h2 id={id}>{props.title}</h2>
        <span class="muted grow">{props.hint}</span>
        {props.aside}
      </header>
      {props.children}
    </section>
  );
}

/** One key figure. It belongs in a `<dl class="stats">`. */
export function Stat({ label, value, children }: Parent & { label: string; value: string }) {
  return (
    <div class="stat">
      <dt>{label}</dt>
      <dd class="stat-value">{value}</dd>
      <dd class="muted">{children}</dd>
    </div>
  );
}

/** A decorative bar for a fraction of 1, followed by the same figure as text. */
export function Bar({ fraction, tone, children }: Parent & { fraction: number; tone?: Tone }) {
  return (
    <span class="bar-row">
      <span class={`bar ${tone ?? ''}`}>
        <span style={{ width: `${Math.min(fraction, 1) * 100}%` }} />
      </span>
      <span class="bar-label">{children}</span>
    </span>
  );
}

/** Says why there is nothing to show. */
export function Empty({ icon, title, children }: Parent & { icon: IconName; title: string }) {
  return (
    <div class="empty">
      <Icon name={icon} />
      <strong>{title}</strong>
      {children}
    </div>
  );
}

export function Loading() {
  return (
    <div class="empty" role="status">
      <span class="spinner" />
      Loading…
    </div>
  );
}

/** A message that stands out. Screen readers announce critical ones at once. */
export function Notice({ tone, children }: Parent & { tone: Tone }) {
  return (
    <div class={`notice ${tone}`} role={tone === 'critical' ? 'alert' : undefined}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  );
}

/** A shell command, or the text that `label` names, with a button that copies it. */
export function Command({ text, label = 'command' }: { text: string; label?: string }) {
  const code = useRef<HTMLElement>(null);
  const isCopied = useSignal(false);
  const copy = async () => {
    if (code.current) getSelection()?.selectAllChildren(code.current);
    // Browsers offer the Clipboard API only over HTTPS and on localhost.
    if (isSecureContext) await navigator.clipboard.writeText(text);
    else document.execCommand('copy');
    isCopied.value = true;
    setTimeout(() => (isCopied.value = false), 2000);
  };
  return (
    <span class="command">
      <code ref={code}>{text}</code>
      <IconButton
        icon={isCopied.value ? 'check' : 'copy'}
        label={isCopied.value ? 'Copied' : `Copy ${label}`}
        onClick={() => void copy()}
      />
    </span>
  );
}

export function IconButton(props: { icon: IconName; label: string; onClick: () => void }) {
  const { icon, label, onClick } = props;
  return (
    <button type="button" class="icon-button" aria-label={label} title={label} onClick={onClick}>
      <Icon name={icon} />
    </button>
  );
}

export interface Choice<T extends string> {
  label: string;
  /** A value without a label is shown as it is. */
  options: readonly (T | readonly [value: T, label: string])[];
  value: T;
  onChange: (value: T) => void;
}

/** A choice of one of a few values. */
export function Segmented<T extends string>(props: Choice<T>) {
  const options = props.options.map((each) =>
    typeof each === 'string' ? ([each, each] as const) : each,
  );
  return (
    <div class="segmented" role="group" aria-label={props.label}>
      {options.map(([value, label]) => (
        <button
          key={value}
          type="button"
          aria-pressed={value === props.value}
          onClick={() => props.onChange(value)}
        >
          {label}
        </button>
      ))}
    </div>
  );
}
