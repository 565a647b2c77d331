/** The target of an e-mail's unsubscribe link. It waits for a tap, because mail scanners open links and run scripts. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isKey, t } from '../i18n';
import { unsubscribe } from '../net/inbox';
import { useSingleAction } from '../state/action';
import { useTitle } from '../state/chrome';
import { ErrorLine } from '../ui/kit/states';

export default function Unsubscribe(): VNode {
  useTitle(t('unsubscribe.title'));
  const [topic, setTopic] = useState(new URLSearchParams(location.search).get('topic') ?? '');
  const [isDone, setDone] = useState(false);
  const { isBusy, error, problem, run } = useSingleAction();
  const confirm = (): void => run(() => unsubscribe(location.hash.slice(1), topic).then(() => setDone(true)));
  const chooseAll = (): void => {
    setTopic('');
    setDone(false);
  };
  const nameKey = `email.topic.${topic}`;
  const name = isKey(nameKey) ? t(nameKey) : t('unsubscribe.topic.other');
  const text = topic
    ? t(isDone ? 'unsubscribe.topic.done' : 'unsubscribe.topic.text', { topic: name })
    : t(isDone ? 'unsubscribe.done' : 'unsubscribe.text');
  return (
    <section class="sorry" data-testid="unsubscribe" data-done={String(isDone)}>
      <h1 tabIndex={-1}>{t('unsubscribe.title')}</h1>
      <p role="status">{text}</p>
      {error && <ErrorLine text={problem?.status === 404 ? t('unsubscribe.unknown') : error} />}
      {!isDone && (
        <button type="button" class="button" aria-disabled={isBusy} onClick={confirm}>
          {t(topic ? 'unsubscribe.topic.confirm' : 'unsubscribe.confirm')}
        </button>
      )}
      {topic && (
        <button type="button" class="button ghost" data-testid="unsubscribe-all" disabled={isBusy} onClick={chooseAll}>
          {t('unsubscribe.confirm')}
        </button>
      )}
      <a class="link" href="/activity?tab=email">
        {t('unsubscribe.choose')}
      </a>
    </section>
  );
}
