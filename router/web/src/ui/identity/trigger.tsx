/** The inputs of a rule that applies to all sellers, to none, or from a volume of sales. */
import type { VNode } from 'preact';
import { formatRevenue, type IdentityTrigger, parseRevenue } from '../../core/identity';
import { t } from '../../i18n';
import { checkboxProps, partOf, textProps } from '../kit/controls';

export interface TriggerDraft {
  when: IdentityTrigger['when'];
  sales: string;
  revenue: string;
  both: boolean;
}

export const toTriggerDraft = ({ when, sales, revenue, needs_both: both }: IdentityTrigger): TriggerDraft => ({
  when,
  sales: String(sales ?? ''),
  revenue: formatRevenue(revenue ?? []),
  both: both ?? false,
});

export const toTrigger = ({ when, sales, revenue, both }: TriggerDraft): IdentityTrigger =>
  when === 'threshold'
    ? { when, sales: sales ? Number(sales) : null, revenue: parseRevenue(revenue) ?? [], needs_both: both }
    : { when };

export function describeTrigger({ when, sales, revenue, both }: TriggerDraft): string {
  const thresholds = [
    sales && `${t('identity.settings.sales')}: ${sales}`,
    revenue && `${t('identity.settings.revenue')}: ${revenue}`,
    both && t('identity.settings.both'),
  ];
  return [t(`identity.settings.${when}`), ...(when === 'threshold' ? thresholds : [])].filter(Boolean).join('\n');
}

interface TriggerProps {
  name: 'require' | 'disclose' | 'report';
  trigger: TriggerDraft;
  onChange: (trigger: TriggerDraft) => void;
}

export function TriggerInputs({ name, trigger, onChange }: TriggerProps): VNode {
  const part = partOf(trigger, onChange);
  const checkRevenue = (input: HTMLInputElement | null): void =>
    input?.setCustomValidity(parseRevenue(trigger.revenue) ? '' : t('identity.settings.badRevenue'));
  return (
    <div class="stack" role="group" aria-label={t(`identity.settings.${name}`)}>
      <label class="field">
        {t(`identity.settings.${name}`)}
        <select
          {...textProps(part, 'when')}
          name={name}
          data-field={name === 'report' ? 'seller_report' : `sellers.${name}`}
        >
          {(['always', 'threshold', 'never'] as const).map((one) => (
            <option key={one} value={one}>
              {t(`identity.settings.${one}`)}
            </option>
          ))}
        </select>
      </label>
      {trigger.when === 'threshold' && (
        <>
          <label class="field">
            {t('identity.settings.sales')}
            <input {...textProps(part, 'sales')} name={`${name}.sales`} type="number" min={1} />
          </label>
          <label class="field">
            {t('identity.settings.revenue')}
            <input
              {...textProps(part, 'revenue')}
              ref={checkRevenue}
              name={`${name}.revenue`}
              placeholder="USD 5000; EUR 2000"
            />
          </label>
          <label class="check">
            <input {...checkboxProps(part, 'both')} name={`${name}.both`} />
            {t('identity.settings.both')}
          </label>
        </>
      )}
    </div>
  );
}
