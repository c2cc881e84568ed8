import { useEffect, useRef } from 'preact/hooks';

import { signIn } from '../api.ts';
import { Notice } from '../components/basics.tsx';

export function LoginView({ error, hint }: { error: string; hint: string }) {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    document.title = 'Sign in · undermoon';
    input.current?.focus();
  }, []);
  const submit = (event: Event) => {
    event.preventDefault();
    signIn(input.current?.value.trim() ?? '');
  };
  return (
    <main class="centered">
      <form class="login" onSubmit={submit}>
        <img src="icon.svg" alt="" width="44" height="44" />
        <h1>Sign in to undermoon</h1>
        {error !== '' && <Notice tone="critical">{error}</Notice>}
        <label class="field">
          Token
          {/* An HTTP header cannot carry other characters. */}
          <input
            ref={input}
            type="password"
            required
            pattern="[ -~]+"
            autocomplete="current-password"
          />
        </label>
        <button class="button primary">Sign in</button>
        <p class="muted">{hint} It is kept until you close this tab.</p>
      </form>
    </main>
  );
}
