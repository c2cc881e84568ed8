import { useSignal } from '@preact/signals';
import type { Durability } from '@undermoon/cluster-meta';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { getErrorMessage } from '@undermoon/runtime';

import type { Preview, Size } from '../../src/api-types.ts';
import { post } from '../api.ts';
import { type Choice, Command, Notice, Segmented } from '../components/basics.tsx';
import { Message, Notices } from '../components/shared.tsx';
import { pluralize } from '../lib/format.ts';
import { describeAction, getVerb, NEW_CLUSTER, openAction, type Draft } from './action-button.tsx';

const REBALANCE_OPTIONS = [
  ['memory', 'Memory'],
  ['traffic', 'Traffic'],
  ['masters', 'Masters'],
  ['slots', 'Slot count'],
] as const;

const DURABILITY_HINTS: Readonly<Record<Durability, string>> = {
  async: 'Writes do not wait for replicas, so a failover can lose the latest ones.',
  replicated: 'Writes wait for every in-sync replica, and continue if there is none.',
  replicated_strict: 'Writes wait for every in-sync replica, and fail if there is none.',
};

/** Takes an action through its parameters, its preview and its confirmation. */
export function ActionDialog() {
  // The dialog must not reappear after the next login.
  useEffect(() => () => void (openAction.value = null), []);
  return openAction.value && <Dialog initial={openAction.value} />;
}

function useActionSteps(initial: Draft, onStarted: () => void) {
  const action = useSignal(initial);
  const preview = useSignal<Preview | null>(null);
  const typed = useSignal('');
  const error = useSignal<string | null>(null);
  const isBusy = useSignal(false);
  const isMistyped = typed.value !== (preview.value?.confirmText ?? '');
  const isBlocked = isBusy.value || preview.value?.id === null || isMistyped;
  const advance = async () => {
    if (isBlocked) return;
    const previewId = preview.value?.id;
    isBusy.value = true;
    error.value = null;
    try {
      if (previewId) {
        await post('POST api/operations', { previewId, confirmText: typed.value || undefined });
        onStarted();
      } else preview.value = await post('POST api/previews', action.value);
    } catch (cause) {
      // A preview can be confirmed only once, so another attempt needs a new one.
      error.value = getErrorMessage(cause);
      back();
    }
    isBusy.value = false;
  };
  const back = () => {
    preview.value = null;
    typed.value = '';
  };
  return { action, preview, typed, error, isBusy, isBlocked, advance, back };
}

function Dialog({ initial }: { initial: Draft }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const close = () => dialog.current?.close();
  const { action, typed, error, isBusy, isBlocked, ...steps } = useActionSteps(initial, close);
  const preview = steps.preview.value;
  const hasFields =
    'shards' in initial || 'by' in initial || ('value' in initial && initial.value !== null);
  useLayoutEffect(() => {
    dialog.current?.showModal();
    if (!hasFields) void steps.advance();
  }, []);
  // The preview takes the focus, so that it is read out and a repeated Enter confirms nothing. Back removes its own
  // button, so the first field takes the focus then.
  useLayoutEffect(
    () => dialog.current?.querySelector<HTMLElement>('.preview, input, button')?.focus(),
    [preview],
  );
  const submit = (event: Event) => {
    event.preventDefault();
    void steps.advance();
  };
  return (
    <dialog ref={dialog} aria-labelledby="dialog-title" onClose={() => (openAction.value = null)}>
      <form onSubmit={submit}>
        <h2 id="dialog-title">{describeAction(initial)}</h2>
        {preview ? (
          <PreviewDetails preview={preview} onType={(text) => (typed.value = text)} />
        ) : (
          <Fields action={action.value} onChange={(next) => (action.value = next)} />
        )}
        {error.value !== null && (
          <Notice tone="critical">
            <Message text={error.value} />
          </Notice>
        )}
        <footer>
          <span class="row grow muted" role="status">
            {isBusy.value && <span class="spinner" />}
            {isBusy.value && (preview ? 'Starting…' : 'Planning…')}
          </span>
          <button type="button" class="button" onClick={close}>
            {initial.kind === 'cancel' ? 'Close' : 'Cancel'}
          </button>
          {preview && hasFields && (
            <button type="button" class="button" onClick={steps.back}>
              Back
            </button>
          )}
          {/* The second click of a double click on "Preview" must not confirm. */}
          <button
            class={preview?.dataLoss ? 'button danger' : 'button primary'}
            aria-disabled={isBlocked}
            onClick={(event) => event.detail > 1 && event.preventDefault()}
          >
            {preview ? getVerb(initial) : 'Preview'}
          </button>
        </footer>
      </form>
    </dialog>
  );
}

function Fields({ action, onChange }: { action: Draft; onChange: (action: Draft) => void }) {
  if (action.kind === 'rebalance') {
    return (
      <ChoiceField
        label="Balance by"
        options={REBALANCE_OPTIONS}
        value={action.by}
        onChange={(by) => onChange({ ...action, by })}
        hint={
          action.by === 'masters'
            ? 'Masters move back to their preferred servers, as after a failover.'
            : 'Slots migrate between the shards while clients continue.'
        }
      />
    );
  }
  if (action.kind === 'configure' && action.value !== null) {
    const { name, value, setting } = action;
    const setName = (text: string) => onChange({ ...action, name: text });
    const setValue = (text: string) => onChange({ ...action, value: text });
    return (
      <div class="field">
        {!setting && <TextField label="Parameter" required value={name} onInput={setName} />}
        {setting?.choices ? (
          <Segmented label="Value" options={setting.choices} value={value} onChange={setValue} />
        ) : (
          <TextField label="Value" value={value} onInput={setValue} />
        )}
        <p class="muted">{setting?.description ?? 'For example, maxmemory and 2gb.'}</p>
      </div>
    );
  }
  if (action.kind !== 'create' && action.kind !== 'scale') return null;
  const size = <SizeFields size={action} onChange={(next) => onChange({ ...action, ...next })} />;
  if (action.kind === 'scale') return size;
  const { durability = NEW_CLUSTER.durability } = action;
  return (
    <>
      <TextField
        label="Name"
        required
        value={action.cluster}
        onInput={(cluster) => onChange({ ...action, cluster })}
      />
      {size}
      <ChoiceField
        label="Sharding"
        options={['on', 'off']}
        value={action.sharding === false ? 'off' : 'on'}
        onChange={(value) =>
          onChange({ ...action, sharding: value === 'on', ...(value === 'off' && { shards: 1 }) })
        }
        hint="Off needs one shard. Database 0 then behaves as on a single server."
      />
      <ChoiceField<Durability>
        label="Durability"
        options={['async', 'replicated', 'replicated_strict']}
        value={durability}
        onChange={(value) => onChange({ ...action, durability: value })}
        hint={DURABILITY_HINTS[durability]}
      />
    </>
  );
}

function ChoiceField<T extends string>({ hint, ...choice }: Choice<T> & { hint: string }) {
  return (
    <div class="field">
      {choice.label}
      <Segmented {...choice} />
      <p class="muted">{hint}</p>
    </div>
  );
}

function SizeFields({ size, onChange }: { size: Size; onChange: (size: Size) => void }) {
  const { shards, replicas } = size;
  return (
    <>
      <label class="field">
        Shards
        <input
          type="number"
          required
          min={1}
          aria-describedby="size-hint"
          value={shards || ''}
          onInput={({ currentTarget }) =>
            onChange({ shards: Number(currentTarget.value), replicas })
          }
        />
      </label>
      <p id="size-hint" class="muted">
        Each shard has one master, and an equal share of the slots.
      </p>
      <ChoiceField<string>
        label="Replicas per shard"
        options={[['0', 'None'], '1', '2']}
        value={String(replicas)}
        onChange={(value) => onChange({ shards, replicas: Number(value) })}
        hint={`This needs ${pluralize(shards * (replicas + 1), 'Redis server')} on at least ${pluralize(replicas + 1, 'host')}.`}
      />
    </>
  );
}

function TextField(props: {
  label: string;
  value: string;
  required?: boolean;
  onInput: (text: string) => void;
}) {
  const { label, onInput, ...attributes } = props;
  return (
    <label class="field">
      {label}
      <input
        {...attributes}
        autocomplete="off"
        autocapitalize="off"
        onInput={({ currentTarget }) => onInput(currentTarget.value)}
      />
    </label>
  );
}

function PreviewDetails({ preview, onType }: { preview: Preview; onType: (text: string) => void }) {
  const { summary, steps, tolerance, warnings, dataLoss, confirmText, command } = preview;
  return (
    <section class="preview" aria-label="Preview" tabIndex={-1}>
      <p>
        <Message text={summary} />
      </p>
      {dataLoss !== null && (
        <Notice tone="critical">
          <strong>Risk of data loss.</strong> <Message text={dataLoss} />
        </Notice>
      )}
      <Notices messages={warnings} />
      {steps.length > 0 && (
        <ol class="steps" aria-label="Steps" tabIndex={0}>
          {steps.map((step) => (
            <li>{step}</li>
          ))}
        </ol>
      )}
      {tolerance.length > 0 && <p class="strong">{tolerance.join(' ')}</p>}
      <div class="field">
        <span class="muted">The same in a terminal</span>
        <Command text={command} />
      </div>
      {confirmText !== null && (
        <label class="field">
          <span>
            Type <code>{confirmText}</code> to confirm
          </span>
          <input
            autocomplete="off"
            autocapitalize="off"
            onInput={({ currentTarget }) => onType(currentTarget.value)}
          />
        </label>
      )}
    </section>
  );
}
