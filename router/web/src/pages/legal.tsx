/** The hosted terms of service and privacy policy. `?version=` shows the text that a user once accepted. */
import type { VNode } from 'preact';
import { parseDocument } from '../core/site';
import { lang, locale, t } from '../i18n';
import { ignoreNotFound } from '../net/api';
import { getDocument, type SiteDocument } from '../net/site';
import { useTitle } from '../state/chrome';
import { path, query } from '../state/navigation';
import { usePaged } from '../state/paged';
import { useSite } from '../state/site';
import { PageEnd } from '../ui/kit/states';
import '../styles/site.css';

export default function Legal(): VNode {
  const name = path.value.includes('privacy') ? 'privacy' : 'terms';
  const version = Number(new URLSearchParams(query.value).get('version')) || undefined;
  const site = useSite();
  const url = site[`${name}_url`];
  const inForce = site.documents.find(({ document }) => document === name)?.version;
  const list = usePaged(async (_, signal) => {
    const found = await getDocument(name, version, signal).catch(ignoreNotFound);
    return { items: found ? [found] : [] };
  });
  const shown = list.items?.[0];
  useTitle(t(`footer.${name}`));
  return (
    <article class="narrow-page" data-testid="legal">
      <h1 tabIndex={-1}>{t(`footer.${name}`)}</h1>
      {shown && version && (inForce === undefined || version < inForce) && (
        <p class="banner warn">
          {t('legal.outdated')}{' '}
          {url && (
            <a href={inForce ? `/${name}` : url} target="_top">
              {t('legal.current')}
            </a>
          )}
        </p>
      )}
      {shown && <DocumentText shown={shown} />}
      {list.items?.length === 0 && (
        <p class="muted">
          {url ? (
            <a href={url} target="_top">
              {t('legal.current')}
            </a>
          ) : (
            t('legal.none')
          )}
        </p>
      )}
      <PageEnd list={list} />
    </article>
  );
}

function DocumentText({ shown }: { shown: SiteDocument }): VNode {
  const other = lang.value === 'ko' ? 'en' : 'ko';
  const language = shown[lang.value] ? lang.value : other;
  const date = new Date(shown.published_ms).toLocaleDateString(locale.value, { dateStyle: 'long' });
  return (
    <>
      <p class="hint">{t('legal.published', { date })}</p>
      <div class="legal-text" lang={language}>
        {parseDocument(shown[language]).map(({ kind, lines }, index) => {
          if (kind === 'list')
            return (
              <ul key={index}>
                {lines.map((line, at) => (
                  <li key={at}>{line}</li>
                ))}
              </ul>
            );
          return kind === 'heading' ? <h2 key={index}>{lines[0]}</h2> : <p key={index}>{lines.join('\n')}</p>;
        })}
      </div>
    </>
  );
}
