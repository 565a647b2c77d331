/** Gives many lots the same price, increment, duration or format. Each is an auction of its own, and can fail alone. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Preset, presets } from '../../../core/draft';
import { type BulkChange, type ListedTerms, replacesUnseen, withChange } from '../../../core/lotedits';
import { parseMoney } from '../../../core/money';
import { type Lot, shownNumber } from '../../../core/show';
import { reason, t, tn } from '../../../i18n';
import { problemOf } from '../../../net/api';
import { editAuction, getOwnAuction } from '../../../net/listings';
import { isOutdatedWrite } from '../../../net/precondition';
import { sumPreBids } from '../../../net/studio';
import { useAction } from '../../../state/action';
import { withinRateLimit } from '../../../state/addlots';
import { confirmAction, Dialog } from '../../kit/dialog';
import { ErrorLine, WarningBanner } from '../../kit/states';
import { termsLine } from '../desk';
import { AmountField, durationLabel, DURATIONS_MS, Field } from '../fields';

type Fields = Record<'start' | 'step' | 'duration' | 'preset', string>;

/**
 * Resolves to the reason why the lot was not changed, if there is one. Rejects if the new price itself is refused.
 * `shown` has the terms of each lot that the seller last saw.
 */
async function editLot(lot: Lot, change: BulkChange, shown: Map<string, ListedTerms>): Promise<string | undefined> {
  const id = lot.auction;
  try {
    const auction = await withinRateLimit(() => getOwnAuction(id));
    const body = auction.currency === lot.currency ? withChange(auction, change) : 'invalid';
    if (typeof body === 'string') return t(`studio.bulk.refused.${body}`);
    const isUnseen = replacesUnseen(shown.get(id) ?? lot, auction, body);
    shown.set(id, auction);
    if (isUnseen) return t('studio.bulk.refused.changed', { terms: termsLine(auction) });
    shown.set(id, await withinRateLimit(() => editAuction(auction, body)));
    return undefined;
  } catch (caught) {
    const problem = problemOf(caught);
    if (problem.field === 'start_price' && change.start !== undefined) throw caught;
    return isOutdatedWrite(caught) ? t('studio.bulk.refused.edited') : reason(problem.code, problem);
  }
}

const changeOf = ({ start, step, duration, preset }: Fields): BulkChange => ({
  ...(start !== '' && { start }),
  ...(step !== '' && { step }),
  ...(duration !== '' && { durationMs: Number(duration) }),
  ...(preset !== '' && { preset: preset as Preset }),
});

interface BulkEditProps {
  show: string;
  lots: Lot[];
  preBids: number;
  onDone: () => void;
  onClose: () => void;
}

/** Closing the dialog stops after the current lot. */
export function BulkEditDialog({ show, lots, preBids, onDone, onClose }: BulkEditProps): VNode {
  const [fields, setFields] = useState<Fields>({ start: '', step: '', duration: '', preset: '' });
  const [progress, setProgress] = useState<number | undefined>(undefined);
  const [failures, setFailures] = useState<string[]>([]);
  const [shown] = useState(() => new Map<string, ListedTerms>(lots.map((lot) => [lot.auction, lot])));
  const action = useAction();
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), [closed]);
  const [currency = '', otherCurrency] = new Set(lots.map((lot) => lot.currency));
  const change = changeOf(fields);
  const isWrong = (name: 'start' | 'step') => fields[name] !== '' && !parseMoney(fields[name], currency).ok;
  const canSave = Object.keys(change).length > 0 && !isWrong('start') && !isWrong('step') && progress === undefined;
  const editAll = async () => {
    const failed: string[] = [];
    for (const [index, lot] of lots.entries()) {
      setProgress(index + 1);
      const why = await editLot(lot, change, shown);
      if (closed.signal.aborted) return;
      if (why) failed.push(`${t('show.lot', { n: shownNumber(lot) })}: ${why}`);
    }
    setFailures(failed);
    if (failed.length === 0) onDone();
  };
  const save = () => action.run(() => editAll().finally(() => setProgress(undefined)));
  const confirmAndSave = async () => {
    const start = parseMoney(fields.start, currency);
    const raised = lots.filter((lot) => start.ok && start.minor > lot.start_price).map(({ auction }) => auction);
    const count = raised.length > 0 ? await sumPreBids(show, raised) : 0;
    if (count === 0) return save();
    const [title, text] = [tn('studio.preBids', count), t('studio.preBids.some')];
    confirmAction({ title, text, yes: t('studio.preBids.save') }, save);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    if (canSave && !action.isBusy) action.run(confirmAndSave);
  };
  const bind = (name: keyof Fields) => ({
    name: `bulk-${name}`,
    value: fields[name],
    onInput: (text: string) => setFields({ ...fields, [name]: text }),
  });
  return (
    <Dialog title={tn('studio.bulk.editTitle', lots.length)} testId="bulk-edit" onClose={onClose}>
      <form class="stack" onSubmit={submit} noValidate>
        <p class="hint">{t(otherCurrency ? 'studio.bulk.currencies' : 'studio.bulk.editHint')}</p>
        <div class="field-pair">
          {currency &&
            !otherCurrency &&
            (['start', 'step'] as const).map((name) => (
              <AmountField
                key={name}
                {...bind(name)}
                apiField={name === 'start' ? 'start_price' : 'increments'}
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
        <ErrorLine problem={action.problem} />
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
