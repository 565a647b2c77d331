/** The staff's panel for the rules of withdrawals and returns. */
import type { VNode } from 'preact';
import type { ReturnRules } from '../../core/returns';
import { t } from '../../i18n';
import { getReturnRules, saveReturnRules } from '../../net/site';
import { useEditor } from '../../state/editor';
import { usePaged } from '../../state/paged';
import { byKey, checkboxProps, textProps } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { PageEnd } from '../kit/states';
import { toast } from '../kit/toast';

const PERIODS = [
  { name: 'ship_days', min: 1, max: 90 },
  { name: 'withdrawal_days', min: 0, max: 90 },
  { name: 'send_days', min: 1, max: 30 },
  { name: 'transit_days', min: 1, max: 30 },
  { name: 'refund_days', min: 1, max: 30 },
  { name: 'decision_days', min: 1, max: 90 },
] as const;
const SWITCHES = ['rejects_undecided', 'traders_only', 'strikes_cancellations'] as const;

const PERIOD_NAMES = PERIODS.map(({ name }) => name);

const toDraft = (rules: ReturnRules) => ({
  ...byKey(PERIOD_NAMES, (name) => String(rules[name] ?? '')),
  ...byKey(SWITCHES, (name) => Boolean(rules[name])),
});

export function ReturnRulesPanel(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getReturnRules(signal)] }));
  const rules = list.items?.[0];
  return rules ? <ReturnRulesForm rules={rules} /> : <PageEnd list={list} />;
}

function ReturnRulesForm({ rules }: { rules: ReturnRules }): VNode {
  const editor = useEditor({ record: rules, toDraft, load: getReturnRules });
  const { draft } = editor;
  const submit = (event: Event): void => {
    event.preventDefault();
    const periods = byKey(PERIOD_NAMES, (name) => Number(draft[name]));
    editor.save(
      (shown) => saveReturnRules({ ...shown, ...draft, ...periods, ship_days: periods.ship_days || null }),
      () => toast(t('ui.saved')),
    );
  };
  return (
    <form class="panel stack" aria-labelledby="site-returns" data-testid="return-rules" onSubmit={submit}>
      <h2 id="site-returns">{t('returns.title')}</h2>
      <p class="muted">{t('returns.rules.text')}</p>
      <div class="site-fields">
        {PERIODS.map((period) => (
          <label key={period.name} class="field">
            {t(`returns.rules.${period.name}`)}
            <input
              {...period}
              {...textProps(editor, period.name)}
              type="number"
              required={period.name !== 'ship_days'}
            />
          </label>
        ))}
      </div>
      {SWITCHES.map((name) => (
        <label key={name} class="check">
          <input {...checkboxProps(editor, name)} />
          {t(`returns.rules.${name}`)}
        </label>
      ))}
      <EditorStatus
        editor={editor}
        labels={byKey([...PERIOD_NAMES, ...SWITCHES], (name) => t(`returns.rules.${name}`))}
      />
      <div>
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('ui.save')}
        </button>
      </div>
    </form>
  );
}
