/** Gives many lots the same price, increment, duration or format. Each is an auction of its own, and can fail alone. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Preset, presets } from '../../../core/draft';
import { type BulkChange, withChange } from '../../../core/lotedits';
import { parseMoney } from '../../../core/money';
import { type Lot, shownNumber } from '../../../core/show';
import { reason, t, tn } from '../../../i18n';
import { getAuction, problemOf } from '../../../net/api';
import { editAuction } from '../../../net/listings';
import { withinRateLimit } from '../../../state/addlots';
import { Dialog } from '../../kit/dialog';
import { WarningBanner } from '../../kit/states';
import { AmountField, durationLabel, DURATIONS_MS, Field } from '../fields';

type Fields = Record<'start' | 'step' | 'duration' | 'preset', string>;

/** Resolves to the reason why the lot was not changed, if there is one. */
async function editLot({ auction: id, currency }: Lot, change: BulkChange): Promise<string | undefined> {
  try {
    const auction = await withinRateLimit(() => getAuction(id, 'seller'));
    const body = auction.currency === currency ? withChange(auction, change) : 'invalid';
    if (typeof body === 'string') return t(`studio.bulk.refused.${body}`);
    await withinRateLimit(() => editAuction(id, auction.version, { ...body, relist_of: auction.relist_of ?? null }));
    return undefined;
  } catch (caught) {
    return reason(problemOf(caught).code, problemOf(caught));
  }
}

const changeOf = ({ start, step, duration, preset }: Fields): BulkChange => ({
  ...(start !== '' && { start }),
  ...(step !== '' && { step }),
  ...(duration !== '' && { durationMs: Number(duration) }),
  ...(preset !== '' && { preset: preset as Preset }),
});

interface BulkEditProps {
  lots: Lot[];
  preBids: number;
  onDone: () => void;
  onClose: () => void;
}

/** Closing the dialog stops after the current lot. */
export function BulkEditDialog({ lots, preBids, onDone, onClose }: BulkEditProps): VNode {
  const [fields, setFields] = useState<Fields>({ start: '', step: '', duration: '', preset: '' });
  const [progress, setProgress] = useState<number | undefined>(undefined);
  const [failures, setFailures] = useState<string[]>([]);
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), [closed]);
  const [currency = '', otherCurrency] = new Set(lots.map((lot) => lot.currency));
  const change = changeOf(fields);
  const isWrong = (name: 'start' | 'step') => fields[name] !== '' && !parseMoney(fields[name], currency).ok;
  const canSave = Object.keys(change).length > 0 && !isWrong('start') && !isWrong('step') && progress === undefined;
  const save = async (event: Event) => {
    event.preventDefault();
    if (!canSave) return;
    const failed: string[] = [];
    for (const [index, lot] of lots.entries()) {
      setProgress(index + 1);
      const why = await editLot(lot, change);
      if (closed.signal.aborted) return;
      if (why) failed.push(`${t('show.lot', { n: shownNumber(lot) })}: ${why}`);
    }
    setProgress(undefined);
    setFailures(failed);
    if (failed.length === 0) onDone();
  };
  const bind = (name: keyof Fields) => ({
    name: `bulk-${name}`,
    value: fields[name],
    onInput: (text: string) => setFields({ ...fields, [name]: text }),
  });
  return (
    <Dialog title={tn('studio.bulk.editTitle', lots.length)} testId="bulk-edit" onClose={onClose}>
      <form class="stack" onSubmit={(event) => void save(event)} noValidate>
        <p class="hint">{t(otherCurrency ? 'studio.bulk.currencies' : 'studio.bulk.editHint')}</p>
        <div class="field-pair">
          {currency &&
            !otherCurrency &&
            (['start', 'step'] as const).map((name) => (
              <AmountField
                key={name}
                {...bind(name)}
                label={`studio.field.${name}`}
                currency={currency}
                error={isWrong(name) ? 'studio.err.price' : undefined}
              />
            ))}
          <Choice
            {...bind('duration')}
            label="studio.field.duration"
            options={DURATIONS_MS.map((ms) => [String(ms), durationLabel(ms)])}
          />
          <Choice
            {...bind('preset')}
            label="studio.bulk.format"
            options={(Object.keys(presets) as Preset[]).map((name) => [name, t(`studio.preset.${name}`)])}
          />
        </div>
        {preBids > 0 && fields.start !== '' && (
          <WarningBanner text={`${tn('studio.preBids', preBids)}. ${t('studio.preBids.some')}`} />
        )}
        {failures.length > 0 && (
          <div class="banner bad" role="alert">
            <strong>{t('studio.bulk.failed', { n: failures.length, total: lots.length })}</strong>
            <ul>
              {failures.map((text) => (
                <li key={text}>{text}</li>
              ))}
            </ul>
          </div>
        )}
        <button type="submit" class="button big" aria-disabled={!canSave}>
          {progress === undefined ? t('ui.save') : t('studio.bulk.saving', { n: progress, total: lots.length })}
        </button>
      </form>
    </Dialog>
  );
}

interface ChoiceProps {
  name: string;
  label: 'studio.field.duration' | 'studio.bulk.format';
  value: string;
  options: [value: string, text: string][];
  onInput: (value: string) => void;
}

function Choice({ name, label, value, options, onInput }: ChoiceProps): VNode {
  return (
    <Field name={name} label={label}>
      {(control) => (
        <select {...control} value={value} onChange={(event) => onInput(event.currentTarget.value)}>
          <option value="">{t('studio.bulk.keep')}</option>
          {options.map(([option, text]) => (
            <option key={option} value={option}>
              {text}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}
