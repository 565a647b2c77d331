/** A seller's increment ladder: the step that bids are raised by, and larger ones from certain prices on. */
import { RUNGS_MAX, type Rung } from '../../core/draft';
import { t } from '../../i18n';
import { Trash } from '../icons';

export function Ladder({
  rungs,
  wrong,
  onChange,
}: {
  rungs: Rung[];
  wrong: boolean;
  onChange: (rungs: Rung[]) => void;
}) {
  const set = (at: number, change: Partial<Rung>) =>
    onChange(rungs.map((rung, i) => (i === at ? { ...rung, ...change } : rung)));
  return (
    <fieldset class="ladder" id="f-ladder" tabIndex={-1} aria-describedby={wrong ? 'e-ladder' : undefined}>
      <legend class="quiet">{t('studio.field.ladder')}</legend>
      {rungs.map(({ from, step }, i) => (
        <div key={i} class="rung">
          <label>
            {t('studio.field.ladderFrom')}
            <input
              class="money"
              name={`from-${i}`}
              inputMode="decimal"
              value={from}
              aria-invalid={wrong}
              onInput={(e) => set(i, { from: e.currentTarget.value })}
            />
          </label>
          <label>
            {t('studio.field.step')}
            <input
              class="money"
              name={`step-${i}`}
              inputMode="decimal"
              value={step}
              aria-invalid={wrong}
              onInput={(e) => set(i, { step: e.currentTarget.value })}
            />
          </label>
          <button
            type="button"
            class="icon-button"
            aria-label={t('studio.field.ladderDrop')}
            onClick={() => onChange(rungs.filter((_, j) => j !== i))}
          >
            <Trash />
          </button>
        </div>
      ))}
      {wrong && (
        <p class="field-error" id="e-ladder">
          {t('studio.err.ladder')}
        </p>
      )}
      {rungs.length < RUNGS_MAX && (
        <button
          type="button"
          class="link"
          data-testid="rung"
          onClick={() => onChange([...rungs, { from: '', step: '' }])}
        >
          {t('studio.field.ladderAdd')}
        </button>
      )}
    </fieldset>
  );
}
