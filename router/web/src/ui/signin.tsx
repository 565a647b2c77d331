/** Who somebody is: by a provider that vouches for them, or by a name that a guest gives. */
import { useEffect, useState } from 'preact/hooks';
import { isValidName } from '../core/names';
import { isKey, type Key, reason, t } from '../i18n';
import { listWays, problemOf, signInGuest, type Way } from '../net/api';
import { origin } from '../net/origins';
import { arriving, failed, hasAccount, type Hat, signOut, users } from '../net/session';
import { signInRequest } from '../state/chrome';
import { path } from '../state/navigation';
import { Dialog } from './kit/dialog';

/** The providers that there are; none until they are known. */
export function useWays(): Way[] {
  const [ways, setWays] = useState<Way[]>([]);
  useEffect(() => {
    let here = true;
    // Without them a guest's name will do.
    listWays().then((found) => here && setWays(found)).catch(() => undefined);
    return () => {
      here = false;
    };
  }, []);
  return ways;
}

/** Why the last try to sign in by a provider came to nothing. */
export function Failed() {
  const why = failed.value && (isKey(`signin.failed.${failed.value}`) ? failed.value : 'provider');
  return why ? <p class="field-error" role="alert">{t(`signin.failed.${why}` as Key)}</p> : null;
}

/** Links to providers. */
export function Ways() {
  const ways = useWays();
  return (
    <>
      {arriving.value && <p class="hint" role="status"><span class="spinner" aria-hidden="true" />{t('signin.arriving')}</p>}
      <Failed />
      {ways.length > 0 && (
        <div class="ways">
          {ways.map(({ id, label }) => (
            <a key={id} class="button soft" href={`${origin()}/auth/${id}?back=${encodeURIComponent(path.value)}`} data-testid={`way-${id}`}>{t('signin.by', { label })}</a>
          ))}
        </div>
      )}
    </>
  );
}

export function SignIn({ hat, label, onDone }: { hat: Hat; label: string; onDone?: () => void }) {
  const [name, setName] = useState('');
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState('');
  const field = `signin-${hat}`;
  const submit = async (event: Event) => {
    event.preventDefault();
    const trimmed = name.trim();
    if (!isValidName(trimmed)) {
      setError(t('signin.invalid'));
      return;
    }
    setBusy(true);
    setError('');
    try {
      await signInGuest(hat, trimmed);
      onDone?.();
    } catch (caught) {
      const problem = problemOf(caught);
      setError(problem.status === 403 ? t('signin.bidsOnly') : reason(problem.code, problem));
    }
    setBusy(false);
  };
  return (
    <form class="signin" onSubmit={submit} noValidate>
      <label for={field}>{label}</label>
      <div class="row">
        <input id={field} name="name" autocomplete="nickname" maxLength={24} placeholder={t('signin.namePlaceholder')} value={name}
          aria-invalid={error !== ''} aria-describedby={error ? `${field}-error` : undefined}
          onInput={(e) => setName(e.currentTarget.value)} />
        <button type="submit" class="button" disabled={busy}>{t('signin.go')}</button>
      </div>
      {error && <p class="field-error" id={`${field}-error`} role="alert">{error}</p>}
      <Ways />
    </form>
  );
}

export function WhoAmI({ hat }: { hat: Hat }) {
  const user = users[hat].value;
  if (!user) return null;
  return (
    <p class="whoami" data-testid="whoami" data-user={user.id}>
      <span>{t('signin.as', { name: user.name })}</span>
      {hasAccount.value && <a href="/me">{t('me.title')}</a>}
      <button type="button" class="link" onClick={() => void signOut(hat)}>{t('signin.out')}</button>
    </p>
  );
}

/** The dialog that `openSignIn` shows. */
export function SignInDialog() {
  const request = signInRequest.value;
  if (!request) return null;
  const close = () => (signInRequest.value = undefined);
  return (
    <Dialog title={t('signin.title')} onClose={close}>
      {request.accountOnly ? <Ways /> : <SignIn hat={request.hat ?? 'bidder'} label={request.text ?? t('signin.name')} onDone={() => { close(); request.onDone?.(); }} />}
    </Dialog>
  );
}
