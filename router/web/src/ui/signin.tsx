/** Signing in with an identity provider or as a named guest, and signing out. */
import { signal } from '@preact/signals';
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { isValidName } from '../core/names';
import { pathWithLot } from '../core/sheets';
import { isKey, reason, t } from '../i18n';
import { listWays, problemOf, signInGuest, type Way } from '../net/api';
import { origin } from '../net/origins';
import { arriving, choosesAccount, failed, hasAccount, type Hat } from '../net/session';
import { signOut } from '../net/signout';
import { signInRequest, type SignInRequest } from '../state/chrome';
import { path, query } from '../state/navigation';
import { toast } from '../state/toast';
import { InAppNotice } from './inapp';
import { Confirm, Dialog } from './kit/dialog';

const providers = signal<Way[] | undefined>(undefined);

/** The configured identity providers, or `undefined` while they load. */
export function useWays(): Way[] | undefined {
  useEffect(() => {
    // After a failure the guest form still works, and the next caller tries again.
    if (!providers.value) listWays().then((found) => (providers.value = found), () => undefined);
  }, []);
  return providers.value;
}

/** A provider's label, translated if it is a well-known name. */
export function providerName(label: string): string {
  const key = `provider.${label.toLowerCase()}`;
  return isKey(key) ? t(key) : label;
}

/** Returns a function that names an identity's issuer: by its provider's label, or by its host if it is no longer configured. */
export function useIssuerName(): (issuer: string) => string {
  const ways = useWays();
  return (issuer) => {
    const provider = ways?.find((way) => way.issuer === issuer);
    return provider ? providerName(provider.label) : issuer.replace(/^https?:\/\/([^/]+).*/, '$1');
  };
}

/** Why the last sign-in with a provider failed. */
export function Failed(): VNode | null {
  const key = `signin.failed.${failed.value}`;
  return failed.value ? <p class="field-error" role="alert">{t(isKey(key) ? key : 'signin.failed.provider')}</p> : null;
}

/** The longest return path that the server accepts. */
const MAX_RETURN_PATH = 512;

function signInUrl(provider: string): string {
  const here = `${path.value}?${new URLSearchParams(query.value)}`.replace(/\?$/, '');
  const back = here.length <= MAX_RETURN_PATH ? here : pathWithLot(path.value, query.value);
  return `${origin()}/auth/${provider}?back=${encodeURIComponent(back)}&errors=detailed${choosesAccount() ? '&prompt=select_account' : ''}`;
}

/** One button per identity provider. `required`: say so if there is none, because a guest cannot continue. */
export function Ways({ required = false }: { required?: boolean }): VNode {
  const ways = useWays();
  return (
    <>
      {arriving.value && <p class="hint" role="status"><span class="spinner" aria-hidden="true" />{t('signin.arriving')}</p>}
      <Failed />
      {required && ways?.length === 0 && <p class="banner">{t('signin.noProviders')}</p>}
      {ways && ways.length > 0 && (
        <div class="ways">
          <InAppNotice />
          {ways.map(({ id, label }) => (
            <a key={id} class="button ink" href={signInUrl(id)} data-testid={`way-${id}`}>{t('signin.by', { label: providerName(label) })}</a>
          ))}
        </div>
      )}
    </>
  );
}

export function SignIn({ hat, label, onDone, id: field = `signin-${hat}` }: { hat: Hat; label: string; onDone?: () => void; id?: string }): VNode {
  const [name, setName] = useState('');
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState('');
  const submit = async (event: Event) => {
    event.preventDefault();
    const trimmed = name.trim();
    if (!isValidName(trimmed)) return setError(t('signin.invalid'));
    setBusy(true);
    setError('');
    try {
      await signInGuest(hat, trimmed);
      onDone?.();
    } catch (caught) {
      const problem = problemOf(caught);
      setError(problem.status === 403 && hat === 'seller' ? t('signin.bidsOnly') : reason(problem.code, problem));
    }
    setBusy(false);
  };
  return (
    <form class="signin" data-transient onSubmit={submit} noValidate>
      <Ways />
      {Boolean(providers.value?.length) && <p class="signin-or">{t('signin.or')}</p>}
      <label for={field}>{label}</label>
      <input id={field} name="name" autocomplete="nickname" placeholder={t('signin.namePlaceholder')} value={name}
        aria-invalid={error !== ''} aria-describedby={error ? `${field}-error` : undefined} onInput={(e) => setName(e.currentTarget.value)} />
      {error && <p class="field-error" id={`${field}-error`} role="alert">{error}</p>}
      <button type="submit" class={providers.value?.length ? 'button soft' : 'button'} disabled={busy}>{t('signin.go')}</button>
    </form>
  );
}

/** Signs out. A guest is warned first, because a guest cannot sign back in. The guest's buyer and seller identities both end. */
export function SignOutButton({ class: style, children }: { class: string; children?: ComponentChildren }): VNode {
  const [isAsking, setAsking] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const leave = () => {
    setAsking(false);
    setBusy(true);
    signOut().catch(() => toast(t('signout.failed'))).finally(() => setBusy(false));
  };
  return (
    <>
      <button type="button" class={style} data-testid="sign-out" aria-disabled={isBusy} onClick={() => (hasAccount.value ? leave() : setAsking(true))}>{children}{t('signin.out')}</button>
      {isAsking && (
        <Confirm title={t('signout.title')} text={t('signout.text')} yes={t('signin.out')} danger onYes={leave} onNo={() => setAsking(false)}>
          <Ways />
        </Confirm>
      )}
    </>
  );
}

/** The dialog that `openSignIn` shows. It also opens when the user returns from a provider that did not sign them in. */
export function SignInDialog(): VNode | null {
  useEffect(() => {
    // The account page shows the failure itself.
    if (failed.value && path.value !== '/me') signInRequest.value = {};
  }, []);
  const isSignedIn = hasAccount.value;
  useEffect(() => {
    // Another tab, or an earlier attempt, has succeeded.
    if (!isSignedIn || !failed.value || path.value === '/me') return;
    failed.value = undefined;
    signInRequest.value = undefined;
  }, [isSignedIn]);
  const request: SignInRequest | undefined = signInRequest.value;
  if (!request) return null;
  const hat = request.hat ?? 'bidder';
  const close = () => {
    signInRequest.value = undefined;
  };
  const finish = () => {
    close();
    request.onDone?.();
  };
  return (
    <Dialog title={t('signin.title')} onClose={close} testId="sign-in-dialog">
      <p class="muted">{request.text ?? t('signin.intro')}</p>
      {request.accountOnly ? <Ways required /> : <SignIn hat={hat} label={t('signin.name')} onDone={finish} />}
    </Dialog>
  );
}
