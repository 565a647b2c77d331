/** Remembers the action that asked for a sign-in, because the trip to an identity provider reloads the page. */
import { useEffect } from 'preact/hooks';
import { hasAccount } from '../net/session';
import { tabStore } from '../storage';
import { openSignIn, signInRequest, type SignInRequest } from './chrome';

const STORE = 'rushroom.intent';
/** A user who abandoned the provider's page does not expect the action at a later sign-in. */
const INTENT_TTL_MS = 15 * 60_000;

/** Returns a function that asks for an account. Once the user has one, `resume` runs in a component with that `action`. */
export function useSignInFor(action: string, resume: () => void): (request: SignInRequest) => void {
  const isSignedIn = hasAccount.value;
  useEffect(() => {
    const intent = tabStore.getJson(STORE) as { action: string; atMs: number } | null;
    if (!isSignedIn || intent?.action !== action) return;
    tabStore.set(STORE, undefined);
    if (Date.now() - intent.atMs < INTENT_TTL_MS) resume();
  }, [isSignedIn, action]);
  return (request) => {
    tabStore.set(STORE, JSON.stringify({ action, atMs: Date.now() }));
    openSignIn({ ...request, accountOnly: true });
    const stop = signInRequest.subscribe((shown) => {
      if (shown) return;
      stop();
      if (!hasAccount.peek()) tabStore.set(STORE, undefined);
    });
  };
}
