/** The form that creates or edits a listing. */
import type { ComponentChildren, VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { type BidderLevel, levelChoice } from '../../core/bidders';
import {
  amountsOf,
  type Body,
  checkForm,
  defaultAmounts,
  DESCRIPTION_MAX,
  type Form,
  presets,
  type Preset,
  TITLE_MAX,
  type Wrong,
} from '../../core/draft';
import { type Key, t } from '../../i18n';
import { useAction } from '../../state/action';
import { useCurrencies } from '../../state/catalog';
import { plainOptions } from '../kit/options';
import { ErrorLine } from '../kit/states';
import { AmountField, DurationField, Field } from './fields';
import { LevelField, useOfferedLevels } from './level';
import { Ladder } from './tiers';

const OPTIONS = [
  ['approval', 'approval', 'studio.field.approval'],
  ['pauseWithoutStream', 'pause', 'studio.field.pauseStream'],
] as const;

interface SectionProps {
  form: Form;
  wrong: Wrong;
  set: (change: Partial<Form>) => void;
}

/** Marks a form that holds a `ListingDraft`. The draft outlives the form, so leaving it needs no question. */
export const KeepsDraft = (): VNode => <span hidden data-unsaved="false" />;

interface ListingFormProps {
  form: Form;
  onChange: (form: Form) => void;
  /** The bidder level of the show that the listing is for. */
  showLevel?: BidderLevel | null | undefined;
  /** The photo picker or editor. */
  media: VNode;
  /** More fields, below the item's details. */
  extra?: ComponentChildren;
  /** Shown above the button: an editor's status, or `KeepsDraft`. */
  status: VNode;
  isBusy?: boolean;
  submitLabel: Key;
  /** Rejects with the server's error. */
  onSubmit: (body: Body) => Promise<void>;
}

export function ListingForm({
  form,
  onChange,
  showLevel,
  media,
  extra,
  status,
  isBusy = false,
  submitLabel,
  onSubmit,
}: ListingFormProps): VNode {
  const [wrong, setWrong] = useState<Wrong>({});
  const action = useAction();
  const choice = levelChoice(useOfferedLevels(), form.level, showLevel);
  const section = { form, wrong, set: (change: Partial<Form>) => onChange({ ...form, ...change }) };
  const submit = (event: Event) => {
    event.preventDefault();
    const checked = checkForm({ ...form, level: choice.level });
    setWrong(checked.ok ? {} : checked.wrong);
    if (checked.ok) action.run(() => onSubmit(checked.body));
    else document.getElementById(`f-${Object.keys(checked.wrong)[0]}`)?.focus();
  };
  return (
    <form class="form listing-form" onSubmit={submit} noValidate>
      <div class="listing-column">
        <fieldset class="form-section">
          <legend>{t('gallery.title')}</legend>
          {media}
        </fieldset>
        <Details {...section} />
        {extra}
        <Pricing {...section} />
      </div>
      <div class="listing-column">
        <Format {...section} />
        <Options {...section}>
          <LevelField {...choice} onChange={(level) => section.set({ level })} />
        </Options>
      </div>
      <div class="form-footer">
        {status}
        <ErrorLine problem={action.problem} />
        <button type="submit" class="button" disabled={action.isBusy || isBusy}>
          {t(submitLabel)}
        </button>
      </div>
    </form>
  );
}

function Details({ form, wrong, set }: SectionProps): VNode {
  return (
    <fieldset class="form-section">
      <legend>{t('studio.section.details')}</legend>
      <Field name="title" label="studio.field.title" error={wrong.title && 'studio.err.title'}>
        {(control) => (
          <input
            {...control}
            maxLength={TITLE_MAX}
            autocomplete="off"
            placeholder={t('studio.field.titleHint')}
            value={form.title}
            onInput={(event) => set({ title: event.currentTarget.value })}
          />
        )}
      </Field>
      <Field name="description" label="studio.field.description">
        {(control) => (
          <textarea
            {...control}
            rows={4}
            maxLength={DESCRIPTION_MAX}
            placeholder={t('studio.field.descriptionHint')}
            value={form.description}
            onInput={(event) => set({ description: event.currentTarget.value })}
          />
        )}
      </Field>
    </fieldset>
  );
}

function Pricing({ form, wrong, set }: SectionProps): VNode {
  const { currency } = form;
  const currencies = useCurrencies();
  const amountsByCurrency = useRef(new Map<string, Partial<Form>>()).current;
  const changeCurrency = (next: string) => {
    amountsByCurrency.set(currency, amountsOf(form));
    set(amountsByCurrency.get(next) ?? defaultAmounts(next));
  };
  return (
    <fieldset class="form-section">
      <legend>{t('studio.section.pricing')}</legend>
      <Field name="currency" label="studio.field.currency">
        {(control) => (
          <select {...control} value={currency} onChange={(event) => changeCurrency(event.currentTarget.value)}>
            {plainOptions([...new Set([...currencies, currency])])}
          </select>
        )}
      </Field>
      <div class="field-pair">
        <AmountField
          name="start"
          apiField="start_price"
          label="studio.field.start"
          error={wrong.start && 'studio.err.price'}
          currency={currency}
          value={form.start}
          onInput={(start) => set({ start })}
        />
        <AmountField
          name="step"
          apiField="increments"
          label="studio.field.step"
          error={wrong.step && 'studio.err.step'}
          currency={currency}
          value={form.step}
          onInput={(step) => set({ step })}
        />
      </div>
      <Ladder rungs={form.ladder} wrong={wrong.ladder ?? false} onChange={(ladder) => set({ ladder })} />
      <div class="field-pair">
        <AmountField
          name="reserve"
          label="studio.field.reserve"
          hint="studio.field.reserveHint"
          error={wrong.reserve && 'studio.err.price'}
          currency={currency}
          value={form.reserve}
          onInput={(reserve) => set({ reserve })}
        />
        <AmountField
          name="buyNow"
          apiField="buy_now"
          label="studio.field.buyNow"
          hint="studio.field.buyNowHint"
          error={wrong.buyNow && 'studio.err.buyNow'}
          currency={currency}
          value={form.buyNow}
          onInput={(buyNow) => set({ buyNow })}
        />
      </div>
    </fieldset>
  );
}

function Format({ form, set }: SectionProps): VNode {
  return (
    <fieldset class="form-section">
      <legend>{t('studio.section.format')}</legend>
      <DurationField name="duration" value={form.durationMs} onChange={(durationMs) => set({ durationMs })} />
      <div class="presets" role="radiogroup" aria-label={t('studio.field.preset')}>
        {[...(Object.keys(presets) as Preset[]), ...(form.rules ? ['own' as const] : [])].map((preset) => (
          <label key={preset} class="choice">
            <input
              type="radio"
              name="preset"
              value={preset}
              checked={form.preset === preset}
              onChange={() => set({ preset })}
            />
            <span>
              {t(`studio.preset.${preset}`)}
              <small>{t(`studio.preset.${preset}Text`)}</small>
            </span>
          </label>
        ))}
      </div>
    </fieldset>
  );
}

function Options({ form, set, children }: SectionProps & { children: ComponentChildren }): VNode {
  return (
    <fieldset class="form-section form-options">
      <legend>{t('studio.section.options')}</legend>
      {children}
      {OPTIONS.map(([field, name, label]) => (
        <label key={field} class="check">
          <input
            type="checkbox"
            name={name}
            checked={form[field]}
            onChange={(event) => set({ [field]: event.currentTarget.checked })}
          />
          {t(label)}
        </label>
      ))}
    </fieldset>
  );
}
