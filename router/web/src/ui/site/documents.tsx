/** The editor of one hosted document: the terms of service or the privacy policy. */
import type { VNode } from 'preact';
import { t, when } from '../../i18n';
import { ignoreNotFound } from '../../net/api';
import { type DocumentName, getDocument, publishDocument, type SiteDocument, withdrawDocument } from '../../net/site';
import { site } from '../../state/branding';
import { useEditor } from '../../state/editor';
import { usePaged } from '../../state/paged';
import { checkboxProps, textProps } from '../kit/controls';
import { confirmAction } from '../kit/dialog';
import { EditorStatus } from '../kit/editorstatus';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { applySite } from './apply';

const MAX_CHARS = 60_000;

const versionOf = (name: DocumentName): number | undefined =>
  site.value.documents.find(({ document }) => document === name)?.version;

type Published = Pick<SiteDocument, 'en' | 'ko'> & Partial<SiteDocument>;
const UNPUBLISHED: Published = { en: '', ko: '', etag: 'none' };

const toDraft = ({ en, ko }: Published) => ({ en, ko, minor: false });

/** Reads the version in force, which may be newer than the one that this page has heard of. */
async function loadCurrent(name: DocumentName): Promise<Published> {
  const current = await getDocument(name).catch(ignoreNotFound);
  const others = site.value.documents.filter(({ document }) => document !== name);
  if (current?.version !== versionOf(name))
    site.value = {
      ...site.value,
      documents: current ? [...others, { document: name, version: current.version }] : others,
    };
  return current ?? UNPUBLISHED;
}

export function DocumentPanel({ name }: { name: DocumentName }): VNode {
  const version = versionOf(name);
  const list = usePaged(async () => ({ items: [await loadCurrent(name)] }));
  const loaded = list.items?.[0];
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
      {loaded && <DocumentForm name={name} loaded={loaded} />}
      <PageEnd list={list} />
    </section>
  );
}

function DocumentForm({ name, loaded }: { name: DocumentName; loaded: Published }): VNode {
  const editor = useEditor({ record: loaded, toDraft, load: () => loadCurrent(name) });
  const { draft } = editor;
  const { version, published_ms: publishedMs } = editor.shown;
  // `maxLength` would cut a pasted text short without a word.
  const isTooLong = (language: 'en' | 'ko'): boolean => [...draft[language]].length > MAX_CHARS;
  const publish = (): void =>
    editor.save(
      async ({ etag }) => {
        applySite(await publishDocument(name, draft, etag));
        const published = versionOf(name);
        // It is published even if this read fails. The old tag then makes the next save read it again.
        const unread = { en: draft.en, ko: draft.ko, ...(etag && { etag }), ...(published && { version: published }) };
        return getDocument(name, published).catch(() => unread);
      },
      () => toast(t('siteadmin.document.published')),
    );
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isTooLong('en') || isTooLong('ko')) return;
    if (version === undefined || draft.minor) return publish();
    const [title, text] = [t('siteadmin.document.replaceTitle'), t('siteadmin.document.replaceText')];
    confirmAction({ title, text, yes: t('siteadmin.document.publish'), danger: false }, publish);
  };
  const unpublish = async ({ en, ko, etag }: Published): Promise<Published> => {
    applySite(await withdrawDocument(name, etag));
    return { ...UNPUBLISHED, en, ko };
  };
  const withdraw = (): void => {
    const [title, text] = [t('siteadmin.document.withdrawTitle'), t('siteadmin.document.withdrawText')];
    confirmAction({ title, text, yes: t('siteadmin.document.withdraw') }, () =>
      editor.save(unpublish, () => editor.change({ ...draft, minor: false })),
    );
  };
  const labels = {
    en: t('siteadmin.document.en'),
    ko: t('siteadmin.document.ko'),
    minor: t('siteadmin.document.minor'),
  };
  return (
    <form class="stack" onSubmit={submit}>
      {publishedMs !== undefined && <p class="hint">{t('siteadmin.document.since', { when: when(publishedMs) })}</p>}
      {(['en', 'ko'] as const).map((language) => (
        <div key={language} class="field">
          <label for={`${name}-${language}`}>{t(`siteadmin.document.${language}`)}</label>
          <textarea
            id={`${name}-${language}`}
            lang={language}
            rows={6}
            aria-describedby={`${name}-hint`}
            required={language === 'en' && draft.ko.trim() === ''}
            aria-invalid={isTooLong(language)}
            {...textProps(editor, language)}
          />
          {isTooLong(language) && <ErrorLine text={t('siteadmin.document.tooLong')} />}
        </div>
      ))}
      <p class="hint" id={`${name}-hint`}>
        {t('siteadmin.document.hint')}
      </p>
      {version !== undefined && (
        <label class="check">
          <input {...checkboxProps(editor, 'minor')} />
          {t('siteadmin.document.minor')}
        </label>
      )}
      <EditorStatus editor={editor} labels={labels} />
      <div class="lever-row">
        <GuardedButton type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('siteadmin.document.publish')}
        </GuardedButton>
        {version !== undefined && (
          <button type="button" class="button ghost-danger" onClick={withdraw}>
            {t('siteadmin.document.withdraw')}
          </button>
        )}
      </div>
    </form>
  );
}
