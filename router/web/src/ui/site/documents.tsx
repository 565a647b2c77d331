/** The editor of one hosted document: the terms of service or the privacy policy. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t, when } from '../../i18n';
import { ignoreNotFound } from '../../net/api';
import { type DocumentName, getDocument, publishDocument, type SiteDocument, withdrawDocument } from '../../net/site';
import { useSingleAction } from '../../state/action';
import { site } from '../../state/branding';
import { usePaged } from '../../state/paged';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { applySite } from './apply';

const MAX_CHARS = 60_000;

const versionOf = (name: DocumentName): number | undefined =>
  site.value.documents.find(({ document }) => document === name)?.version;

export function DocumentPanel({ name }: { name: DocumentName }): VNode {
  const version = versionOf(name);
  const list = usePaged(async (_, signal) => {
    const found = await getDocument(name, version, signal).catch(ignoreNotFound);
    return { items: found ? [found] : [] };
  });
  return (
    <section class="panel stack" aria-labelledby={`site-${name}`} data-testid={`document-${name}`}>
      <div class="panel-head">
        <h2 id={`site-${name}`}>{t(`footer.${name}`)}</h2>
        {version === undefined ? (
          <span class="badge">{t('siteadmin.document.none')}</span>
        ) : (
          <a class="link" href={`/${name}`} target="_blank" rel="noopener">
            {t('siteadmin.document.view')}
          </a>
        )}
      </div>
      {list.items && <DocumentForm name={name} loaded={list.items[0]} />}
      <PageEnd list={list} />
    </section>
  );
}

function DocumentForm({ name, loaded }: { name: DocumentName; loaded: SiteDocument | undefined }): VNode {
  const [text, setText] = useState({ en: loaded?.en ?? '', ko: loaded?.ko ?? '' });
  const [isMinor, setMinor] = useState(false);
  const [isWithdrawing, setWithdrawing] = useState(false);
  const { isBusy, problem, run } = useSingleAction();
  const version = versionOf(name);
  // `maxLength` would cut a pasted text short without a word.
  const isTooLong = (language: 'en' | 'ko'): boolean => [...text[language]].length > MAX_CHARS;
  const publish = (event: Event): void => {
    event.preventDefault();
    if (isTooLong('en') || isTooLong('ko')) return;
    run(async () => {
      applySite(await publishDocument(name, { ...text, minor: isMinor }));
      setMinor(false);
      toast(t('siteadmin.document.published'));
    });
  };
  const withdraw = (): void => {
    setWithdrawing(false);
    run(() => withdrawDocument(name).then(applySite));
  };
  return (
    <form class="stack" onSubmit={publish}>
      {loaded && loaded.version === version && (
        <p class="hint">{t('siteadmin.document.since', { when: when(loaded.published_ms) })}</p>
      )}
      {(['en', 'ko'] as const).map((language) => (
        <div key={language} class="field">
          <label for={`${name}-${language}`}>{t(`siteadmin.document.${language}`)}</label>
          <textarea
            id={`${name}-${language}`}
            lang={language}
            rows={6}
            aria-describedby={`${name}-hint`}
            required={language === 'en' && text.ko.trim() === ''}
            aria-invalid={isTooLong(language)}
            value={text[language]}
            onInput={(event) => setText({ ...text, [language]: event.currentTarget.value })}
          />
          {isTooLong(language) && <ErrorLine text={t('siteadmin.document.tooLong')} />}
        </div>
      ))}
      <p class="hint" id={`${name}-hint`}>
        {t('siteadmin.document.hint')}
      </p>
      {version !== undefined && (
        <label class="check">
          <input type="checkbox" checked={isMinor} onChange={(event) => setMinor(event.currentTarget.checked)} />
          {t('siteadmin.document.minor')}
        </label>
      )}
      <ErrorLine problem={problem} />
      <div class="lever-row">
        <GuardedButton type="submit" class="button" aria-disabled={isBusy}>
          {t('siteadmin.document.publish')}
        </GuardedButton>
        {version !== undefined && (
          <button type="button" class="button ghost-danger" onClick={() => setWithdrawing(true)}>
            {t('siteadmin.document.withdraw')}
          </button>
        )}
      </div>
      {isWithdrawing && (
        <Confirm
          title={t('siteadmin.document.withdrawTitle')}
          text={t('siteadmin.document.withdrawText')}
          danger
          yes={t('siteadmin.document.withdraw')}
          onYes={withdraw}
          onNo={() => setWithdrawing(false)}
        />
      )}
    </form>
  );
}
