/** A seller's own legal identity: where it stands, its form, and what an erasure keeps of it. */
import type { VNode } from 'preact';
import {
  ALL_FIELDS,
  askedFields,
  DETAIL_FIELDS,
  type IdentityRules,
  type IdentityValues,
  PRIVATE_FIELDS,
  SELLER_KINDS,
  toIdentity,
  valuesOf,
} from '../../core/identity';
import { t, when } from '../../i18n';
import { retentionPeriod } from '../../i18n/retention';
import { getOwnIdentity, type IdentityState, submitIdentity } from '../../net/identity';
import { site } from '../../state/branding';
import { useEditor } from '../../state/editor';
import { usePolling } from '../../state/polling';
import { byKey } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { SkeletonRows } from '../kit/states';
import { toast } from '../kit/toast';
import { identityError, IdentityInputs, identityLabels } from './fields';

const POLL_MS = 15_000;
const TONES = { optional: '', complete: 'good', due: 'warn', suspended: 'bad' };

export function OwnIdentity({ rules }: { rules: IdentityRules }): VNode {
  const { data: state, setData, hasFailed } = usePolling(POLL_MS, getOwnIdentity, []);
  if (!state)
    return hasFailed ? (
      <p class="banner warn" role="status">
        {t('ui.loadFailed')}
      </p>
    ) : (
      <SkeletonRows />
    );
  const review = state.latest?.review;
  const tone = review === 'pending' && state.standing === 'suspended' ? 'warn' : TONES[state.standing];
  return (
    <div class="stack" data-testid="own-identity" data-standing={state.standing} data-review={review}>
      <div class={`banner ${review === 'rejected' ? 'bad' : tone}`} role="status">
        <p>
          <strong>
            {state.due_ms
              ? t('identity.dueBy', { when: when(state.due_ms) })
              : t(`identity.standing.${state.standing}`)}
          </strong>
        </p>
        {state.needs_trader && state.latest?.identity.kind !== 'trader' && <p>{t('identity.own.needsTrader')}</p>}
        {review && <p>{t(`identity.own.${review}`)}</p>}
        {state.in_force && <p>{t('identity.own.earlier')}</p>}
        {state.note && <p class="site-message">{state.note}</p>}
      </div>
      <IdentityForm state={state} rules={rules} onSaved={setData} />
    </div>
  );
}

interface IdentityFormProps {
  state: IdentityState;
  rules: IdentityRules;
  onSaved: (state: IdentityState) => void;
}

function toDraft({ latest }: IdentityState) {
  const country = site.peek().identity?.operator?.country ?? '';
  const values: IdentityValues = latest ? valuesOf(latest.identity) : { country, tax_country: country };
  return { kind: latest?.identity.kind, ...byKey(ALL_FIELDS, (field) => values[field] ?? '') };
}

function IdentityForm({ state, rules, onSaved }: IdentityFormProps): VNode {
  const editor = useEditor({ record: state, toDraft, load: getOwnIdentity });
  const { kind, ...values } = editor.draft;
  const submit = (event: Event): void => {
    event.preventDefault();
    if (!kind) return;
    editor.save(
      ({ etag }) => submitIdentity(toIdentity(kind, values, rules), etag),
      (saved) => {
        onSaved(saved);
        toast(t('ui.saved'));
      },
    );
  };
  const asked = kind ? askedFields(kind, rules) : [];
  const isPublic = kind === 'trader' && rules.disclose.when !== 'never';
  const groups = isPublic
    ? { public: DETAIL_FIELDS, hidden: PRIVATE_FIELDS.filter((field) => asked.includes(field)) }
    : { public: [], hidden: asked };
  return (
    <form class="panel stack" aria-labelledby="identity-title" onSubmit={submit}>
      <h2 id="identity-title">{t('identity.title')}</h2>
      <fieldset class="field">
        <legend>{t('identity.kind')}</legend>
        {SELLER_KINDS.map((one) => (
          <label key={one} class="choice">
            <input
              type="radio"
              name="kind"
              required
              value={one}
              checked={kind === one}
              onChange={() => editor.change({ kind: one })}
            />
            <span class="site-choice">
              {t(`identity.kind.${one}`)}
              <span class="hint">{t(`identity.kind.${one}.hint`)}</span>
            </span>
          </label>
        ))}
      </fieldset>
      {(['public', 'hidden'] as const).map(
        (group) =>
          kind &&
          groups[group].length > 0 && (
            <div key={group} class="stack identity-group">
              <h3>{t(`identity.group.${group}`)}</h3>
              <IdentityInputs
                fields={groups[group]}
                required={rules[`${kind}_fields`]}
                values={values}
                onChange={editor.change}
              />
            </div>
          ),
      )}
      <p class="hint">
        {t('identity.certify')} {rules.retention_days > 0 && retentionText(rules.retention_days)}
      </p>
      <EditorStatus
        editor={editor}
        labels={{ ...identityLabels(), kind: [t('identity.kind'), (one) => (one ? t(`identity.kind.${one}`) : '')] }}
        error={identityError(editor.problem)}
      />
      <p>
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('identity.submit')}
        </button>
      </p>
    </form>
  );
}

const retentionText = (days: number): string => t('identity.retention', { period: retentionPeriod(days) });

/** A site that has stopped collecting identities still retains those that it has. */
export function RetentionNotice(): VNode | null {
  const { data: state } = usePolling(POLL_MS, getOwnIdentity, []);
  const days = state?.latest ? state.retention_days : site.value.identity?.sellers?.retention_days;
  return days ? (
    <p class="muted" data-testid="identity-retention">
      {retentionText(days)}
    </p>
  ) : null;
}
