/** The target of an e-mail's unsubscribe link. It waits for a tap, because mail scanners open links and run scripts. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../i18n';
import { unsubscribe } from '../net/inbox';
import { useSingleAction } from '../state/action';
import { useTitle } from '../state/chrome';

export default function Unsubscribe(): VNode {
  useTitle(t('unsubscribe.title'));
  const [isDone, setDone] = useState(false);
  const { isBusy, error, problem, run } = useSingleAction();
  const confirm = (): void => run(() => unsubscribe(location.hash.slice(1)).then(() => setDone(true)));
  return (
    <section class="sorry" data-testid="unsubscribe" data-done={String(isDone)}>
      <h1 tabIndex={-1}>{t('unsubscribe.title')}</h1>
      <p role="status">{t(isDone ? 'unsubscribe.done' : 'unsubscribe.text')}</p>
      {error && (
        <p class="field-error" role="alert">
          {problem?.status === 404 ? t('unsubscribe.unknown') : error}
        </p>
      )}
      {!isDone && (
        <button type="button" class="button" aria-disabled={isBusy} onClick={confirm}>
          {t('unsubscribe.confirm')}
        </button>
      )}
      <a class="link" href="/activity?tab=email">
        {t('unsubscribe.choose')}
      </a>
    </section>
  );
}
