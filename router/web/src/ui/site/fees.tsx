/** The editor of the site's fee rules: the processing fee's rate, and the amounts in each currency. */
import type { VNode } from 'preact';
import {
  blankFeeRow,
  FEE_AMOUNTS,
  type FeeRow,
  type FeesDraft,
  parseFeeAmount,
  parseProcessing,
} from '../../core/fees';
import { t } from '../../i18n';
import { useCurrencies } from '../../state/catalog';
import { Plus, Trash } from '../icons';
import { plainOptions } from '../kit/options';

interface FeeEditorProps {
  draft: FeesDraft;
  showErrors: boolean;
  onChange: (draft: FeesDraft) => void;
}

export const describeFees = ({ processing, rows }: FeesDraft): string =>
  [
    `${t('siteadmin.processing')}: ${processing || 0}`,
    ...rows.flatMap((row) =>
      FEE_AMOUNTS.filter((name) => row[name]).map(
        (name) => `${t(`siteadmin.fees.${name}`)}: ${row[name]} ${row.currency}`,
      ),
    ),
  ].join('\n');

export function FeeEditor({ draft, showErrors, onChange }: FeeEditorProps): VNode {
  const { processing, rows } = draft;
  const unused = useCurrencies().filter((code) => !rows.some((row) => row.currency === code));
  const [nextCurrency] = unused;
  const isInvalid = showErrors && parseProcessing(processing) === undefined;
  return (
    <fieldset class="stack" aria-describedby="site-fees-hint" data-testid="fee-rules" data-field="fees">
      <legend>{t('siteadmin.fees')}</legend>
      <p class="hint" id="site-fees-hint">
        {t('siteadmin.fees.hint')}
      </p>
      <div class="site-fields">
        <div class="field">
          <label for="site-processing">{t('siteadmin.processing')}</label>
          <input
            id="site-processing"
            name="processing"
            inputMode="decimal"
            autocomplete="off"
            value={processing}
            aria-invalid={isInvalid}
            aria-describedby="site-processing-hint"
            onInput={(event) => onChange({ rows, processing: event.currentTarget.value })}
          />
          <p class={isInvalid ? 'field-error' : 'hint'} id="site-processing-hint">
            {t('siteadmin.processing.hint')}
          </p>
        </div>
      </div>
      {rows.map((row, index) => (
        <CurrencyRow
          key={index}
          row={row}
          currencies={[row.currency, ...unused]}
          showErrors={showErrors}
          onChange={(next) => onChange({ processing, rows: rows.flatMap((old) => (old === row ? (next ?? []) : old)) })}
        />
      ))}
      {nextCurrency && (
        <p>
          <button
            type="button"
            class="button soft small"
            data-verb="add-fee-currency"
            onClick={() => onChange({ processing, rows: [...rows, blankFeeRow(nextCurrency)] })}
          >
            <Plus />
            {t('siteadmin.fees.add')}
          </button>
        </p>
      )}
    </fieldset>
  );
}

interface CurrencyRowProps {
  row: FeeRow;
  currencies: string[];
  showErrors: boolean;
  /** `undefined` removes the row. */
  onChange: (row: FeeRow | undefined) => void;
}

function CurrencyRow({ row, currencies, showErrors, onChange }: CurrencyRowProps): VNode {
  return (
    <div class="site-fee-row">
      <label class="field">
        {t('search.currency')}
        <select value={row.currency} onChange={(event) => onChange({ ...row, currency: event.currentTarget.value })}>
          {plainOptions(currencies)}
        </select>
      </label>
      {FEE_AMOUNTS.map((name) => (
        <label key={name} class="field">
          {t(`siteadmin.fees.${name}`)}
          <input
            name={name}
            inputMode="decimal"
            autocomplete="off"
            placeholder={t('siteadmin.fees.none')}
            value={row[name]}
            aria-invalid={showErrors && parseFeeAmount(row[name], row.currency) === undefined}
            onInput={(event) => onChange({ ...row, [name]: event.currentTarget.value })}
          />
        </label>
      ))}
      <button
        type="button"
        class="icon-button"
        aria-label={t('siteadmin.fees.remove', { currency: row.currency })}
        onClick={() => onChange(undefined)}
      >
        <Trash />
      </button>
    </div>
  );
}
