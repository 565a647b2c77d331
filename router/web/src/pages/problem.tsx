/** Where a refusal's `type` leads: what its code means, and what to do then. The words come from where the server has its codes. */
import { useEffect, useState } from 'preact/hooks';
import type { ProblemCode } from '../core/types';
import { lang, t } from '../i18n';
import { listProblems } from '../net/api';
import { site } from '../state/branding';
import Missing from './missing';

export default function Problem({ id: code = '' }: { id?: string }) {
  const [all, setAll] = useState<ProblemCode[] | undefined>(undefined);
  const [failed, setFailed] = useState(false);
  useEffect(() => {
    document.title = `${code} · ${site.value.name}`;
  });
  useEffect(() => {
    listProblems().then(setAll, () => setFailed(true));
  }, []);
  const known = all?.find((one) => one.code === code);
  if (all && !known) return <Missing />;
  const isKorean = lang.value === 'ko';
  return (
    <div class="hero">
      <h1 tabIndex={-1}><code>{code}</code></h1>
      {failed && <p class="field-error" role="alert">{t('error.title')}</p>}
      {!all && !failed && <p class="loading" role="status">…</p>}
      {known && (
        <>
          <p>{isKorean ? known.ko : known.title}</p>
          <p>HTTP {known.status}: <span lang="en">{known.means}</span></p>
          <h2>{t('api.then')}</h2>
          <p>{isKorean ? known.advice_ko : known.advice}</p>
        </>
      )}
      <p><a href="/developers">{t('api.title')}</a></p>
    </div>
  );
}
