/** The staff's tab for the site's settings, logo and documents. Auditors can only read it. */
import type { ComponentChildren, ComponentType, InputHTMLAttributes, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type FeesDraft, parseFees, toFeesDraft } from '../../core/fees';
import { parseAccent, parseCommission, parseCurrencies, withCategoryIds } from '../../core/site';
import { t, withStrings } from '../../i18n';
import { isOperator } from '../../net/session';
import { getSettings, saveSettings, type SiteSettings } from '../../net/site';
import { site } from '../../state/branding';
import { useEditor } from '../../state/editor';
import { usePaged } from '../../state/paged';
import type { FieldLabels } from '../kit/conflict';
import { byKey } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { lazy } from '../kit/lazy';
import { ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { applySite } from './apply';
import { CategoryEditor, type CategoryRow } from './categories';
import { DocumentPanel } from './documents';
import { describeFees, FeeEditor } from './fees';
import { LogoPanel } from './logo';
import { ReturnRulesPanel } from './returns';
import { currentSection, SectionLinks, type SiteSection } from './sections';
import '../../styles/site.css';

const IdentityPanel = lazy(
  async () => (await withStrings(import('../identity/settings'), 'identity')).IdentitySettings,
);
const ShippingPanel = lazy(async () => (await withStrings(import('./shipping'), 'zones')).ShippingPanel);
const TaxPanel = lazy(async () => (await withStrings(import('../tax/settings'), 'zones', 'identity', 'tax')).TaxPanel);

const DEFAULT_ACCENT = '#5b2bff';

/** The API's name of each text field. */
const API_FIELDS = {
  name: 'name',
  headlineEn: 'headline.en',
  headlineKo: 'headline.ko',
  accent: 'accent',
  currencies: 'currencies',
  commission: 'commission_bps',
  addressSearch: 'address_search_origin',
};
type TextField = keyof typeof API_FIELDS;
type Draft = Record<TextField, string> & {
  fees: FeesDraft;
  categories: CategoryRow[];
  selling: SiteSettings['selling'];
};

const toDraft = (settings: SiteSettings): Draft => ({
  name: settings.name,
  headlineEn: settings.headline?.en ?? '',
  headlineKo: settings.headline?.ko ?? '',
  addressSearch: settings.address_search_origin ?? '',
  accent: settings.accent ?? '',
  currencies: settings.currencies.join(', '),
  commission: typeof settings.commission_bps === 'number' ? String(settings.commission_bps / 100) : '',
  fees: toFeesDraft(settings.fees),
  categories: settings.categories.map((category) => ({ ...category, key: category.id })),
  selling: settings.selling,
});

/** `undefined` if a field is invalid. */
function toSettings(draft: Draft): SiteSettings | undefined {
  const [accent, currencies] = [parseAccent(draft.accent), parseCurrencies(draft.currencies)];
  const [commission_bps, fees] = [parseCommission(draft.commission), parseFees(draft.fees)];
  if (accent === undefined || currencies === undefined || commission_bps === undefined || !fees) return undefined;
  const categories = withCategoryIds(draft.categories).map(({ id, name, name_ko }) => ({ id, name, name_ko }));
  const { name, selling, headlineEn: en, headlineKo: ko } = draft;
  return {
    name,
    headline: { en, ko },
    accent,
    currencies,
    commission_bps,
    fees,
    categories,
    selling,
    address_search_origin: draft.addressSearch,
  };
}

const PANELS: Record<SiteSection, ComponentType> = {
  general: GeneralPanels,
  documents: DocumentPanels,
  identity: IdentityPanel,
  returns: ReturnRulesPanel,
  shipping: ShippingPanel,
  tax: TaxPanel,
};

export function SiteTab(): VNode {
  const section = currentSection();
  const Panel = PANELS[section];
  return (
    <div class="stack">
      <SectionLinks />
      <fieldset class="stack" disabled={!isOperator.value} data-testid="site-settings">
        <legend class="quiet">{t(`siteadmin.section.${section}`)}</legend>
        <Panel />
      </fieldset>
    </div>
  );
}

function GeneralPanels(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getSettings(signal)] }));
  const settings = list.items?.[0];
  return (
    <>
      {settings && <SettingsForm settings={settings} />}
      <PageEnd list={list} />
      <LogoPanel />
    </>
  );
}

function DocumentPanels(): VNode {
  return (
    <>
      <DocumentPanel name="terms" />
      <DocumentPanel name="privacy" />
    </>
  );
}

const fieldLabels = (): FieldLabels<Draft> => ({
  ...byKey(Object.keys(API_FIELDS) as TextField[], (name) => t(`siteadmin.${name}`)),
  fees: [t('siteadmin.fees'), describeFees],
  categories: [t('siteadmin.categories'), (rows) => rows.map((row) => `${row.name} ${row.name_ko}`).join('\n')],
  selling: [t('siteadmin.selling'), (selling) => t(`siteadmin.selling.${selling}`)],
});

function showSaved({ name, headline = null, accent, currencies, categories, selling }: SiteSettings): void {
  const theme_url = accent ? `/themes/${accent.slice(1)}.css` : null;
  applySite({ ...site.value, name, headline, currencies, categories, selling, theme_url });
  toast(t('ui.saved'));
}

function SettingsForm({ settings }: { settings: SiteSettings }): VNode {
  const editor = useEditor({ record: settings, toDraft, load: getSettings });
  const { draft, change } = editor;
  const [wasSubmitted, setSubmitted] = useState(false);
  const submit = (event: Event): void => {
    event.preventDefault();
    const request = toSettings(draft);
    setSubmitted(!request);
    if (request) editor.save((shown) => saveSettings({ ...shown, ...request, revision: null }), showSaved);
  };
  const field = (name: TextField, parsed: unknown): FieldProps => ({
    name,
    value: draft[name],
    isInvalid: wasSubmitted && parsed === undefined,
    onInput: (event) => change({ [name]: event.currentTarget.value }),
  });
  const accent = parseAccent(draft.accent);
  return (
    <form class="panel stack" aria-labelledby="site-general" onSubmit={submit}>
      <h2 id="site-general">{t('siteadmin.general')}</h2>
      <div class="site-fields">
        <Field {...field('name', draft.name)} required maxLength={40} />
        <Field {...field('accent', accent)} placeholder={DEFAULT_ACCENT} spellcheck={false}>
          <input
            type="color"
            class="site-color"
            aria-label={t('siteadmin.pickColor')}
            value={accent ?? DEFAULT_ACCENT}
            onInput={(event) => change({ accent: event.currentTarget.value })}
          />
        </Field>
        <Field {...field('headlineEn', draft.headlineEn)} maxLength={80} />
        <Field {...field('headlineKo', draft.headlineKo)} maxLength={80} />
        <Field {...field('currencies', parseCurrencies(draft.currencies))} autocapitalize="characters" />
        <Field {...field('commission', parseCommission(draft.commission))} inputMode="decimal" />
      </div>
      <FeeEditor draft={draft.fees} showErrors={wasSubmitted} onChange={(fees) => change({ fees })} />
      <fieldset class="field">
        <legend>{t('siteadmin.selling')}</legend>
        {(['open', 'approval'] as const).map((selling) => (
          <label key={selling} class="choice">
            <input
              type="radio"
              name="selling"
              value={selling}
              checked={draft.selling === selling}
              onChange={() => change({ selling })}
            />
            <span class="site-choice">
              {t(`siteadmin.selling.${selling}`)}
              <span class="hint">{t(`siteadmin.selling.${selling}.hint`)}</span>
            </span>
          </label>
        ))}
      </fieldset>
      <CategoryEditor rows={draft.categories} onChange={(categories) => change({ categories })} />
      <Field
        {...field('addressSearch', draft.addressSearch)}
        inputMode="url"
        maxLength={100}
        placeholder="https://address.example.com"
        spellcheck={false}
      />
      <EditorStatus editor={editor} labels={fieldLabels()} />
      {wasSubmitted && !toSettings(draft) && <ErrorLine text={t('reason.invalid')} />}
      <p>
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('settings.save')}
        </button>
      </p>
    </form>
  );
}

type InputProps = Pick<
  InputHTMLAttributes<HTMLInputElement>,
  'required' | 'maxLength' | 'placeholder' | 'spellcheck' | 'autocapitalize' | 'inputMode' | 'onInput'
>;

interface FieldProps extends InputProps {
  name: TextField;
  value: string;
  isInvalid: boolean;
  children?: ComponentChildren;
}

function Field({ name, isInvalid, children, ...input }: FieldProps): VNode {
  const id = `site-${name}`;
  return (
    <div class="field">
      <label for={id}>{t(`siteadmin.${name}`)}</label>
      <div class="row">
        {children}
        <input
          {...input}
          id={id}
          data-field={API_FIELDS[name]}
          autocomplete="off"
          aria-invalid={isInvalid}
          aria-describedby={`${id}-hint`}
        />
      </div>
      <p class={isInvalid ? 'field-error' : 'hint'} id={`${id}-hint`}>
        {t(`siteadmin.${name}.hint`)}
      </p>
    </div>
  );
}
