/** The color theme: the system's preference unless the user chose one. It is applied as `data-theme` on the root element. */
import { computed, effect, signal } from '@preact/signals';
import { localStore } from '../storage';

export type ThemeChoice = 'system' | 'light' | 'dark';

const STORE = 'rushroom.theme';
const darkQuery = matchMedia('(prefers-color-scheme: dark)');
const systemIsDark = signal(darkQuery.matches);
darkQuery.addEventListener('change', () => (systemIsDark.value = darkQuery.matches));

function storedChoice(): ThemeChoice {
  const stored = localStore.get(STORE);
  return stored === 'light' || stored === 'dark' ? stored : 'system';
}

export const themeChoice = signal(storedChoice());
export const isDark = computed(() =>
  themeChoice.value === 'system' ? systemIsDark.value : themeChoice.value === 'dark',
);

export function setTheme(choice: ThemeChoice): void {
  themeChoice.value = choice;
  localStore.set(STORE, choice);
}

effect(() => {
  document.documentElement.dataset.theme = isDark.value ? 'dark' : 'light';
  document.querySelector('meta[name="theme-color"]')?.setAttribute('content', isDark.value ? '#0c0c10' : '#ffffff');
});
