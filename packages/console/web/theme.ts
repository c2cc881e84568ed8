import { computed, effect, signal } from '@preact/signals';

const STORAGE_KEY = 'undermoon-theme';
const darkQuery = matchMedia('(prefers-color-scheme: dark)');
const systemTheme = signal(darkQuery.matches ? 'dark' : 'light');
const chosenTheme = signal(localStorage.getItem(STORAGE_KEY));

/** `dark` or `light`. A canvas reads it in order to be redrawn when it changes. */
export const theme = computed(() => chosenTheme.value ?? systemTheme.value);

darkQuery.addEventListener('change', ({ matches }) => {
  systemTheme.value = matches ? 'dark' : 'light';
});
effect(() => {
  document.documentElement.dataset['theme'] = theme.value;
});

/** Switches the theme. Switching back to the system's theme follows the system again. */
export function toggleTheme(): void {
  const next = theme.value === 'dark' ? 'light' : 'dark';
  chosenTheme.value = next === systemTheme.value ? null : next;
  if (chosenTheme.value === null) localStorage.removeItem(STORAGE_KEY);
  else localStorage.setItem(STORAGE_KEY, next);
}

/** Returns the current value of a design token such as `accent`, for drawing on a canvas. */
export function readToken(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`);
}
