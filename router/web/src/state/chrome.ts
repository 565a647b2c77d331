/** What a page can ask of the app's frame: its title, the whole viewport, and the sign-in dialog. */
import { computed, signal } from '@preact/signals';
import { useEffect, useLayoutEffect } from 'preact/hooks';
import type { Hat } from '../net/client';
import { site } from './branding';

const immersivePages = signal(0);
export const isImmersive = computed(() => immersivePages.value > 0);

/** Hides the header, tab bar and footer, and removes the page's padding, while the calling component is mounted. */
export function useImmersive(isOn = true): void {
  useLayoutEffect(() => {
    if (!isOn) return undefined;
    immersivePages.value += 1;
    return () => {
      immersivePages.value -= 1;
    };
  }, [isOn]);
}

export function useTitle(title: string | undefined): void {
  const { name } = site.value;
  useEffect(() => {
    document.title = title ? `${title} · ${name}` : name;
  }, [title, name]);
}

export interface SignInRequest {
  hat?: Hat;
  /** Why the user should sign in. */
  text?: string;
  /** Offer only identity providers, because a guest cannot do this. */
  accountOnly?: boolean;
  /** Runs after a guest has signed in. Signing in with a provider reloads the page instead. */
  onDone?: () => void;
}

export const signInRequest = signal<SignInRequest | undefined>(undefined);

/** What the open wallet sheet asks for. The app's frame hosts the sheet, so that it outlasts the lot that it was opened from. */
export const walletRequest = signal<'address' | 'card' | undefined>(undefined);

export function openSignIn(request: SignInRequest = {}): void {
  signInRequest.value = request;
}
