/** The operator's business details, and the rules for sellers' identities. Auditors can only read them. */
import type { VNode } from 'preact';
import {
  ALL_FIELDS,
  canHave,
  DETAIL_FIELDS,
  type IdentityRules,
  isFixed,
  SELLER_KINDS,
  toDetails,
} from '../../core/identity';
import { nameOf, t } from '../../i18n';
import { getIdentitySettings, saveIdentitySettings, type SiteIdentity } from '../../net/identity';
import { isOperator } from '../../net/session';
import { site } from '../../state/branding';
import { type Editor, useEditor } from '../../state/editor';
import { usePaged } from '../../state/paged';
import type { FieldLabels } from '../kit/conflict';
import { byKey, checkboxProps, textProps } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { identityError, identityLabels, IdentityInputs } from './fields';
import { describeTrigger, toTrigger, toTriggerDraft, TriggerInputs } from './trigger';

const NEW_RULES: IdentityRules = {
  require: { when: 'always' },
  disclose: { when: 'always' },
  grace_days: 10,
  needs_verification: true,
  private_fields: ['address', 'phone'],
  trader_fields: ['address', 'phone', 'email', 'register_number'],
  retention_days: 1_827,
};
const MAX_DAYS = { grace_days: 365, retention_days: 7_320 };

const PERIODS = ['grace_days', 'retention_days'] as const;
const TRIGGERS = ['require', 'disclose'] as const;

function toDraft({ operator, sellers, footer_note = '', register_url = '' }: SiteIdentity) {
  const rules = sellers ?? NEW_RULES;
  return {
    operator: Boolean(operator),
    ...byKey(DETAIL_FIELDS, (field) => operator?.[field] ?? ''),
    footer_note,
    register_url,
    sellers: Boolean(sellers),
    ...byKey(TRIGGERS, (name) => toTriggerDraft(rules[name])),
    ...byKey(PERIODS, (name) => String(rules[name])),
    needs_verification: rules.needs_verification,
    ...byKey(SELLER_KINDS, (kind): string[] => rules[`${kind}_fields`]),
  };
}
type Draft = ReturnType<typeof toDraft>;
type SettingsEditor = Editor<SiteIdentity, Draft>;

const toRules = (draft: Draft): IdentityRules => ({
  ...byKey(TRIGGERS, (name) => toTrigger(draft[name])),
  ...byKey(PERIODS, (name) => Number(draft[name])),
  needs_verification: draft.needs_verification,
  private_fields: ALL_FIELDS.filter((field) => draft.private.includes(field)),
  trader_fields: ALL_FIELDS.filter((field) => draft.trader.includes(field)),
});

const toSettings = (draft: Draft): SiteIdentity => ({
  operator: draft.operator ? toDetails(draft) : null,
  footer_note: draft.operator ? draft.footer_note.trim() : '',
  register_url: draft.operator ? draft.register_url.trim() : '',
  sellers: draft.sellers ? toRules(draft) : null,
});

const describeFields = (fields: string[]): string => fields.map((field) => nameOf('identity.field', field)).join('\n');

const fieldLabels = (): FieldLabels<Draft> => ({
  ...identityLabels(),
  ...byKey(['operator', 'footer_note', 'register_url', 'sellers', 'needs_verification', ...PERIODS], (name) =>
    t(`identity.settings.${name}`),
  ),
  require: [t('identity.settings.require'), describeTrigger],
  disclose: [t('identity.settings.disclose'), describeTrigger],
  private: [t('identity.settings.private'), describeFields],
  trader: [t('identity.settings.trader'), describeFields],
});

export function IdentitySettings(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getIdentitySettings(signal)] }));
  const settings = list.items?.[0];
  return (
    <fieldset class="stack" disabled={!isOperator.value}>
      <legend class="quiet">{t('identity.settings')}</legend>
      {settings && <SettingsForm settings={settings} />}
      <PageEnd list={list} />
    </fieldset>
  );
}

function SettingsForm({ settings }: { settings: SiteIdentity }): VNode {
  const editor = useEditor({ record: settings, toDraft, load: getIdentitySettings });
  const { draft, problem } = editor;
  const submit = (event: Event): void => {
    event.preventDefault();
    editor.save(
      (shown) => saveIdentitySettings({ ...shown, ...toSettings(draft) }),
      (identity) => {
        site.value = { ...site.value, identity };
        toast(t('ui.saved'));
      },
    );
  };
  return (
    <form class="panel stack" aria-labelledby="identity-settings" data-testid="identity-settings" onSubmit={submit}>
      <h2 id="identity-settings">{t('identity.settings')}</h2>
      <SectionSwitch editor={editor} name="operator" />
      {draft.operator && <IdentityInputs fields={DETAIL_FIELDS} values={draft} onChange={editor.change} />}
      {draft.operator && (
        <div class="site-fields identity-fields">
          <label class="field">
            {t('identity.settings.footer_note')}
            <input {...textProps(editor, 'footer_note')} maxLength={200} />
          </label>
          <label class="field">
            {t('identity.settings.register_url')}
            <input {...textProps(editor, 'register_url')} type="url" pattern="https:.*" maxLength={200} />
          </label>
        </div>
      )}
      <SectionSwitch editor={editor} name="sellers" />
      {draft.sellers && <RuleInputs editor={editor} />}
      <EditorStatus editor={editor} labels={fieldLabels()} error={identityError(problem)} />
      <p>
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('settings.save')}
        </button>
      </p>
    </form>
  );
}

function SectionSwitch({ editor, name }: { editor: SettingsEditor; name: 'operator' | 'sellers' }): VNode {
  return (
    <label class="choice">
      <input {...checkboxProps(editor, name)} data-field="" />
      <span class="site-choice">
        {t(`identity.settings.${name}`)}
        <span class="hint">{t(`identity.settings.${name}.hint`)}</span>
      </span>
    </label>
  );
}

function RuleInputs({ editor }: { editor: SettingsEditor }): VNode {
  const { draft, change } = editor;
  const toggle = (kind: (typeof SELLER_KINDS)[number], toggled: string): void =>
    change({ [kind]: ALL_FIELDS.filter((field) => draft[kind].includes(field) !== (field === toggled)) });
  return (
    <>
      <div class="site-fields identity-fields">
        {TRIGGERS.map((name) => (
          <TriggerInputs key={name} name={name} trigger={draft[name]} onChange={(next) => change({ [name]: next })} />
        ))}
        {PERIODS.map((name) => (
          <label key={name} class="field">
            {t(`identity.settings.${name}`)}
            <input {...textProps(editor, name)} type="number" required min={0} max={MAX_DAYS[name]} />
          </label>
        ))}
      </div>
      <label class="check">
        <input {...checkboxProps(editor, 'needs_verification')} />
        {t('identity.settings.needs_verification')}
      </label>
      {SELLER_KINDS.map((kind) => (
        <fieldset key={kind} class="field" data-field={`${kind}_fields`}>
          <legend>{t(`identity.settings.${kind}`)}</legend>
          <div class="identity-checks">
            {ALL_FIELDS.filter((field) => canHave(kind, field) && !isFixed(field)).map((field) => (
              <label key={field} class="check">
                <input
                  type="checkbox"
                  name={`${kind}.${field}`}
                  checked={draft[kind].includes(field)}
                  onChange={() => toggle(kind, field)}
                />
                {t(`identity.field.${field}`)}
              </label>
            ))}
          </div>
        </fieldset>
      ))}
    </>
  );
}
