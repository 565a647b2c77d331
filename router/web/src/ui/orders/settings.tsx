/** The seller's shipping fees, return address and payment instructions. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { parseMoney, plainMoney } from '../../core/money';
import type { SellerSettings } from '../../core/order';
import { unratedCurrencies } from '../../core/payments';
import { parseZones, toZoneDraft } from '../../core/zones';
import { money, t, withStrings } from '../../i18n';
import { getSellerSettings, saveSellerSettings } from '../../net/orders';
import { useCurrencies } from '../../state/catalog';
import { defaultCurrency } from '../../state/currency';
import { useEditor } from '../../state/editor';
import { usePaymentSetup } from '../../state/payments';
import { Plus, Trash } from '../icons';
import type { FieldLabels } from '../kit/conflict';
import { textProps } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { lazy } from '../kit/lazy';
import { plainOptions } from '../kit/options';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';
import { describeZones } from '../shipping/names';
import '../../styles/orders.css';

const SellerZones = lazy(async () => (await withStrings(import('../shipping/zones'), 'zones')).SellerZones);

const FEES = ['fee', 'additional_fee'] as const;

/** A shipping rate as it is typed. */
interface RateDraft {
  currency: string;
  fee: string;
  additional_fee: string;
}

/** A blank fee is free. `undefined`: the text is not an amount. */
function parseFee(text: string, currency: string): number | undefined {
  const parsed = parseMoney(text.trim() || '0', currency);
  return parsed.ok ? parsed.minor : undefined;
}

/** The saved rates, and a blank one for each currency that the seller uses without a rate. */
function toDrafts(settings: SellerSettings, inUse: readonly string[]): RateDraft[] {
  const saved = settings.shipping.map(({ currency, fee, additional_fee }) => ({
    currency,
    fee: plainMoney(fee, currency),
    additional_fee: plainMoney(additional_fee, currency),
  }));
  const missing = saved.length + inUse.length === 0 ? [defaultCurrency()] : unratedCurrencies(settings, inUse);
  return [...saved, ...missing.map((currency) => ({ currency, fee: '', additional_fee: '' }))];
}

const toDraft = (settings: SellerSettings, inUse: readonly string[]) => ({
  rates: toDrafts(settings, inUse),
  zones: (settings.shipping_zones ?? []).map(toZoneDraft),
  payment_instructions: settings.payment_instructions,
  return_address: settings.return_address ?? '',
});

const describeRates = (rates: RateDraft[]): string =>
  rates
    .flatMap((rate) => FEES.map((name) => `${t(`settings.${name}`)}: ${rate[name] || 0} ${rate.currency}`))
    .join('\n');

const fieldLabels = (): FieldLabels<ReturnType<typeof toDraft>> => ({
  rates: [t('settings.shipping'), describeRates],
  zones: [t('zones.title'), describeZones],
  payment_instructions: t('order.instructions'),
  return_address: t('settings.returnAddress'),
});

/** What buyers pay instead of the rates that exceed the site's cap. */
const capNotices = ({ capped_shipping: capped }: SellerSettings): string[] =>
  (capped ?? []).map(({ currency, fee, additional_fee }) =>
    t('settings.capped', { fee: money(fee, currency), additional: money(additional_fee, currency) }),
  );

/** `currencies` are those of the seller's lots. */
export function SellerSettingsForm({
  settings,
  currencies,
  onSaved,
}: {
  settings: SellerSettings;
  currencies: readonly string[];
  onSaved: (settings: SellerSettings) => void;
}): VNode {
  const takesCards = usePaymentSetup()?.takes_cards;
  const unrated = unratedCurrencies(settings, currencies);
  const [inUse] = useState(currencies);
  const editor = useEditor({ record: settings, toDraft: (record) => toDraft(record, inUse), load: getSellerSettings });
  const { rates, zones, payment_instructions: instructions, return_address: returnAddress } = editor.draft;
  const setRates = (next: RateDraft[]): void => editor.change({ rates: next });
  const [wasSubmitted, setSubmitted] = useState(false);
  const unused = useCurrencies().filter((code) => !rates.some((rate) => rate.currency === code));
  const isValid = rates.every((rate) => FEES.every((name) => parseFee(rate[name], rate.currency) !== undefined));
  const submit = (event: Event) => {
    event.preventDefault();
    setSubmitted(true);
    const shipping_zones = parseZones(zones);
    if (!isValid || typeof shipping_zones === 'string') return;
    const shipping = rates.map(({ currency, fee, additional_fee }) => ({
      currency,
      fee: parseFee(fee, currency) ?? 0,
      additional_fee: parseFee(additional_fee, currency) ?? 0,
    }));
    const request = {
      shipping,
      payment_instructions: instructions.trim(),
      return_address: returnAddress.trim(),
      ...(settings.site_shipping && { shipping_zones }),
    };
    editor.save(
      ({ etag }) => saveSellerSettings({ ...request, ...(etag && { etag }) }),
      (saved) => {
        onSaved(saved);
        // The form may be in a dialog, which closes now.
        toast(capNotices(saved)[0] ?? t('ui.saved'));
      },
    );
  };
  return (
    <form class="stack seller-settings" onSubmit={submit} noValidate>
      <section class="panel stack">
        <div>
          <h2>{t('settings.shipping')}</h2>
          <p class="muted small">{t('settings.shippingText')}</p>
        </div>
        {unrated.length > 0 && (
          <p class="banner warn" data-testid="unrated">
            {t('golive.unrated', { currencies: unrated.join(', ') })}
          </p>
        )}
        {capNotices(settings).map((notice) => (
          <p key={notice} class="banner warn" data-testid="capped-shipping">
            {notice}
          </p>
        ))}
        {rates.map((rate, index) => (
          <RateRow
            key={index}
            rate={rate}
            path={`shipping[${index}]`}
            currencies={[rate.currency, ...unused]}
            showErrors={wasSubmitted}
            onChange={(next) => setRates(rates.flatMap((old) => (old === rate ? (next ?? []) : old)))}
          />
        ))}
        {wasSubmitted && !isValid && <ErrorLine text={t('settings.feeInvalid')} />}
        {unused[0] && (
          <p>
            <button
              type="button"
              class="button soft small"
              onClick={() => setRates([...rates, { currency: unused[0] ?? '', fee: '', additional_fee: '' }])}
            >
              <Plus />
              {t('settings.addCurrency')}
            </button>
          </p>
        )}
        <label class="field">
          {t('settings.returnAddress')}
          <textarea id="return-address" rows={2} maxLength={300} {...textProps(editor, 'return_address')} />
        </label>
      </section>
      {settings.site_shipping && (
        <SellerZones
          site={settings.site_shipping}
          zones={zones}
          currency={rates[0]?.currency}
          showErrors={wasSubmitted}
          onChange={(next) => editor.change({ zones: next })}
        />
      )}
      <section class="panel stack" hidden={takesCards}>
        <div>
          <h2 id="instructions-title">{t('order.instructions')}</h2>
          <p class="muted small">{t('settings.instructionsText')}</p>
        </div>
        <textarea
          id="payment-instructions"
          aria-labelledby="instructions-title"
          rows={4}
          maxLength={1000}
          placeholder={t('settings.instructionsExample')}
          {...textProps(editor, 'payment_instructions')}
        />
      </section>
      <EditorStatus editor={editor} labels={fieldLabels()} />
      <div class="order-buttons">
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('settings.save')}
        </button>
      </div>
    </form>
  );
}

/** `onChange(undefined)` removes the rate. */
function RateRow({
  rate,
  path,
  currencies,
  showErrors,
  onChange,
}: {
  rate: RateDraft;
  /** The rate's place in the request. */
  path: string;
  currencies: string[];
  showErrors: boolean;
  onChange: (rate: RateDraft | undefined) => void;
}): VNode {
  return (
    <div class="rate-row" data-currency={rate.currency}>
      <label class="field">
        {t('search.currency')}
        <select
          name="currency"
          data-field={`${path}.currency`}
          value={rate.currency}
          onChange={(e) => onChange({ ...rate, currency: e.currentTarget.value })}
        >
          {plainOptions(currencies)}
        </select>
      </label>
      {FEES.map((name) => (
        <label key={name} class="field">
          {t(`settings.${name}`)}
          <input
            name={name}
            data-field={`${path}.${name}`}
            inputMode="decimal"
            autocomplete="off"
            placeholder="0"
            value={rate[name]}
            aria-invalid={showErrors && parseFee(rate[name], rate.currency) === undefined}
            onInput={(e) => onChange({ ...rate, [name]: e.currentTarget.value })}
          />
        </label>
      ))}
      <button
        type="button"
        class="icon-button"
        aria-label={t('settings.remove', { currency: rate.currency })}
        onClick={() => onChange(undefined)}
      >
        <Trash />
      </button>
    </div>
  );
}
