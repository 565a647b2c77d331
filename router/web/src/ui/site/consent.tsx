/** Asks a signed-in user to accept the hosted documents. The only other way out of the dialog is to sign out. */
import type { VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { t } from '../../i18n';
import type { Hat } from '../../net/client';
import { acceptDocuments, type DocumentRef, getPendingDocuments } from '../../net/site';
import { useSingleAction } from '../../state/action';
import { site } from '../../state/branding';
import { usePolling } from '../../state/polling';
import { ErrorLine } from '../kit/states';
import { SignOutButton } from '../signin';
import '../../styles/site.css';

const RETRY_MS = 15_000;

export function PendingConsent({ roles }: { roles: Hat[] }): VNode | null {
  const [isSettled, setSettled] = useState(false);
  const load = async (signal: AbortSignal): Promise<DocumentRef[]> => {
    const lists = await Promise.all(roles.map((role) => getPendingDocuments(role, signal)));
    const found = [...new Map(lists.flat().map((one) => [one.document, one])).values()];
    if (found.length === 0) setSettled(true);
    return found;
  };
  const { data: pending, reload } = usePolling(RETRY_MS, isSettled ? undefined : load, [isSettled]);
  if (isSettled || !pending?.length) return null;
  const accept = async (): Promise<void> => {
    try {
      await Promise.all(roles.map((role) => acceptDocuments(role, pending)));
      setSettled(true);
    } catch (caught) {
      // A newer version may have been published.
      reload();
      throw caught;
    }
  };
  return <ConsentDialog key={pending.map(({ version }) => version).join()} pending={pending} onAccept={accept} />;
}

function ConsentDialog({ pending, onAccept }: { pending: DocumentRef[]; onAccept: () => Promise<void> }): VNode {
  const element = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  const { isBusy, error, run } = useSingleAction();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    run(onAccept);
  };
  // Browsers let a second Escape close a dialog whose `cancel` event is prevented.
  return (
    <dialog
      ref={element}
      class="dialog"
      aria-labelledby={titleId}
      data-testid="consent"
      onCancel={(event) => event.preventDefault()}
      onClose={({ currentTarget: dialog }) => dialog.isConnected && dialog.showModal()}
    >
      <div class="dialog-head">
        <h2 id={titleId}>{t('consent.title')}</h2>
      </div>
      <div class="dialog-body">
        <p class="muted">{t('consent.text', { site: site.value.name })}</p>
        <form data-transient class="stack" onSubmit={submit}>
          {pending.map(({ document, version }) => (
            <div key={document} class="consent-row">
              <label class="check">
                <input type="checkbox" name={document} required />
                {t(`consent.${document}`)}
              </label>
              <a
                class="link"
                href={`/${document}?version=${version}`}
                target="_blank"
                rel="noopener"
                aria-label={t(`consent.read.${document}`)}
              >
                {t('consent.read')}
              </a>
            </div>
          ))}
          <ErrorLine text={error} />
          <button type="submit" class="button big" aria-disabled={isBusy}>
            {t('consent.accept')}
          </button>
        </form>
        <div class="consent-row">
          <a class="link" href="/me">
            {t('nav.settings')}
          </a>
          <SignOutButton class="link" />
        </div>
      </div>
    </dialog>
  );
}
