/** The switch behind Follow, Watch, Save and Remind me, each of which asks to be notified. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Key, reason, t } from '../i18n';
import { problemOf } from '../net/api';
import { offerPush } from '../net/push';
import { hasAccount, users } from '../net/session';
import { useSignInFor } from '../state/intent';
import { usePolling } from '../state/polling';
import { toast } from './kit/toast';

const POLL_MS = 300_000;

interface SubscriptionOptions {
  /** The seller, show or lot. */
  id: string;
  /** What the page already knows, usually from the user's summary. With `null`, it calls `load`. */
  known: boolean | null | undefined;
  load?: (signal: AbortSignal) => Promise<boolean>;
  save: (isOn: boolean) => Promise<unknown>;
  signInText?: Key;
  /** A confirmation for turning it on. */
  savedText?: Key;
}

export function useSubscription(options: SubscriptionOptions): { isOn: boolean; toggle: () => void } {
  const { id, known, load, save, signInText, savedText } = options;
  const me = hasAccount.value ? users.bidder.value?.id : undefined;
  const mustLoad = me !== undefined && known === null;
  const {
    data: loaded,
    setData: setLoaded,
    reload,
  } = usePolling(POLL_MS, mustLoad ? load : undefined, [me, id, mustLoad]);
  const isStored = me !== undefined && (known ?? loaded ?? false);
  /** The user's last tap, until the server agrees with it. */
  const [chosen, choose] = useState<boolean | undefined>(undefined);
  const stored = useRef(isStored);
  stored.current = isStored;
  /** The last tap that the server has accepted, until `isStored` agrees with it. */
  const accepted = useRef<boolean | undefined>(undefined);
  useEffect(() => choose(undefined), [me, id]);
  useEffect(() => void (accepted.current = undefined), [me, id, isStored]);
  useEffect(() => choose((last) => (last === isStored ? undefined : last)), [isStored]);
  /** Requests are chained, so that quick taps reach the server in order. */
  const requests = useRef<Promise<unknown>>(Promise.resolve());
  const isOn = chosen ?? isStored;
  const turn = (wanted: boolean): void => {
    choose(wanted);
    const confirm = (): void => {
      accepted.current = wanted === stored.current ? undefined : wanted;
      if (mustLoad) setLoaded(wanted);
      if (wanted && savedText) toast(t(savedText));
    };
    const undo = (caught: unknown): void => {
      if (requests.current === request) choose(accepted.current);
      // Only the response may have been lost.
      reload();
      toast(reason(problemOf(caught).code, problemOf(caught)));
    };
    const request: Promise<void> = requests.current.then(() => save(wanted)).then(confirm, undo);
    requests.current = request;
  };
  const signIn = useSignInFor(`${signInText} ${id}`, () => turn(true));
  const toggle = (): void => {
    if (!me) return signIn(signInText ? { text: t(signInText) } : {});
    if (!isOn) offerPush();
    turn(!isOn);
  };
  return { isOn, toggle };
}
