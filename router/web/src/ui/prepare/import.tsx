/** The preview in which a seller checks and corrects lots from a spreadsheet or from photos, and then adds them. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { levelChoice } from '../../core/bidders';
import { blankForm, defaultAmounts, type Form, type Preset, presets } from '../../core/draft';
import { checkRow } from '../../core/import/check';
import { type Answers, type Topic, topicId, withAnswer } from '../../core/import/decisions';
import type { Cells, Column } from '../../core/import/names';
import { type Item, SHOW_LOTS_MAX } from '../../core/import/plan';
import { readLots } from '../../core/import/read';
import { type LotRow, photoMatcher, rowsOfPhotos } from '../../core/import/rows';
import { tablesOf } from '../../core/import/tables';
import type { Show } from '../../core/show';
import type { Sheet } from '../../core/table/sheet';
import { money, t, tn } from '../../i18n';
import { useSingleAction } from '../../state/action';
import { useLotAdder } from '../../state/addlots';
import { useCurrencies } from '../../state/catalog';
import { defaultCurrency } from '../../state/currency';
import { rememberImport } from '../../state/lastimport';
import type { ShowRoom } from '../../state/show';
import { Photo } from '../icons';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { toast } from '../kit/toast';
import { AmountField, DurationField, ErrorBanner, Field, LOT_DURATION_MS } from '../studio/fields';
import { useOfferedLevels } from '../studio/level';
import { FileButton, PHOTO_ACCEPT } from '../kit/filebutton';
import { hasErrors, type PreviewEntry, PreviewRows } from './previewrows';
import { Decisions, OpenQuestion } from './reading';

interface ImportProps {
  room: ShowRoom;
  show: Show;
  onClose: () => void;
}

export function PhotoImport({ photos, ...props }: ImportProps & { photos: readonly File[] }): VNode {
  const rows = useMemo(() => rowsOfPhotos(photos), [photos]);
  const photosOf = ({ line }: LotRow): File[] => photos.slice(line - 1, line);
  return (
    <Dialog title={t('prepare.fromPhotos')} class="import-dialog" testId="import" onClose={props.onClose}>
      <Preview {...props} rows={rows} photosOf={photosOf} />
    </Dialog>
  );
}

export function SheetImport({ sheets, ...props }: ImportProps & { sheets: readonly Sheet[] }): VNode {
  const currencies = useCurrencies().join();
  const [answers, setAnswers] = useState<Answers>({});
  const [photos, setPhotos] = useState<File[]>([]);
  const tables = useMemo(() => tablesOf(sheets), [sheets]);
  const outcome = useMemo(() => readLots(tables, currencies.split(','), answers), [tables, currencies, answers]);
  const match = useMemo(() => photoMatcher(photos), [photos]);
  const { decisions } = outcome;
  const [question, lots] = 'question' in outcome ? [outcome.question, undefined] : [undefined, outcome.result];
  // The button that answered a question is gone, and would take the focus with it.
  useEffect(
    () => document.querySelector<HTMLElement>('.import-dialog h3')?.focus(),
    [question && topicId(question.topic)],
  );
  const answer = (topic: Topic, key: string): void => setAnswers(withAnswer(answers, decisions, topic, key));
  const matched = new Set(lots?.rows.flatMap(({ cells }) => match(cells))).size;
  return (
    <Dialog title={t('prepare.importFile')} class="import-dialog" testId="import" onClose={props.onClose}>
      {/* Corrections belong to the rows of one table. */}
      <Preview
        {...props}
        key={`${answers.encoding} ${answers.table}`}
        rows={lots?.rows}
        fileCurrency={lots?.currency}
        photosOf={({ cells }) => match(cells)}
      >
        {question && <OpenQuestion question={question} onAnswer={answer} />}
        <Decisions decisions={decisions} onAnswer={answer} />
        {lots && lots.ignored.length > 0 && (
          <p class="hint">{t('import.ignored', { names: lots.ignored.join(', ') })}</p>
        )}
        {lots && (
          <div class="lever-row">
            <FileButton accept={PHOTO_ACCEPT} multiple testId="import-photos" onFiles={setPhotos}>
              <Photo />
              {t('import.attach')}
            </FileButton>
            <p class="hint" role="status">
              {photos.length > 0 ? t('import.matched', { matched, count: photos.length }) : t('import.attachHint')}
            </p>
          </div>
        )}
      </Preview>
    </Dialog>
  );
}

interface PreviewProps extends ImportProps {
  /** Undefined while a question is open. */
  rows: readonly LotRow[] | undefined;
  fileCurrency?: string | undefined;
  photosOf: (row: LotRow) => File[];
  children?: ComponentChildren;
}

function priceRanges(items: readonly Item<File>[]): string {
  const ranges = [...new Set(items.map(({ body }) => body.currency))].map((currency) => {
    const prices = items.flatMap(({ body }) => (body.currency === currency ? body.start_price : []));
    return [...new Set([Math.min(...prices), Math.max(...prices)])].map((minor) => money(minor, currency)).join(' – ');
  });
  return ranges.join(', ');
}

function Preview({ room, show, rows, fileCurrency, photosOf, children, onClose }: PreviewProps): VNode {
  const currencies = useCurrencies();
  const { level } = levelChoice(useOfferedLevels(), undefined, show.bidder_level);
  const [chosen, setChosen] = useState<Partial<Form>>({});
  const [edits, setEdits] = useState<Record<number, Cells>>({});
  const [included, setIncluded] = useState<Record<number, boolean>>({});
  // The show grows during the import, which must not change the preview.
  const [{ usual, space, sent }] = useState({
    usual: defaultCurrency(show),
    space: SHOW_LOTS_MAX - show.lots.length,
    sent: new Set<string>(),
  });
  const { added, add } = useLotAdder(room, (lots) => {
    for (const lot of lots) sent.add(lot);
    rememberImport(show.id, [...sent]);
  });
  const action = useSingleAction();
  const currency = fileCurrency ?? chosen.currency ?? usual;
  const defaults = {
    ...blankForm(currency, LOT_DURATION_MS),
    ...chosen,
    ...(chosen.currency !== currency && defaultAmounts(currency)),
    level,
  };
  const entries = (rows ?? []).map((row): PreviewEntry => {
    const { line, doubt, isShifted: wasShifted } = row;
    const edited = edits[line];
    const cells = { ...row.cells, ...edited };
    const checked = (included[line] ?? !row.isLeftOut) ? checkRow(cells, { defaults, currencies }) : undefined;
    return { line, doubt, cells, edited, checked, wasShifted, isShifted: wasShifted && !edited, files: photosOf(row) };
  });
  const items = entries.flatMap(({ checked, isShifted, files }): Item<File>[] =>
    checked?.ok && !isShifted ? [{ body: checked.body, quantity: checked.quantity, files }] : [],
  );
  const count = items.reduce((sum, { quantity }) => sum + quantity, 0);
  const invalid = entries.filter(hasErrors).length;
  const hasStarted = action.isBusy || added > 0;
  const submit = (): void =>
    action.run(async () => {
      toast(tn('import.done', await add(items)));
      onClose();
    });
  const edit = (line: number, column: Column, text: string): void =>
    setEdits((all) => ({ ...all, [line]: { ...all[line], [column]: text } }));
  return (
    <>
      <fieldset class="stack" disabled={hasStarted}>
        {children}
        {rows && (
          <>
            <Defaults
              form={defaults}
              currencies={fileCurrency ? undefined : currencies}
              needsStart={rows[0]?.cells.start === undefined}
              onChange={(change) => setChosen({ ...defaults, ...change })}
            />
            <PreviewRows
              entries={entries}
              defaultStart={defaults.start}
              onEdit={edit}
              onInclude={(line, isIncluded) => setIncluded({ ...included, [line]: isIncluded })}
            />
          </>
        )}
      </fieldset>
      {rows && (
        <div class="form-footer">
          {count > space && <ErrorBanner text={t('import.tooMany', { count, space })} />}
          <ErrorBanner text={action.error} />
          <p class="hint" role="status" data-testid="import-status">
            {count > 0 && <b class="import-range">{t('import.range', { range: priceRanges(items) })}</b>}
            {hasStarted ? t('import.progress', { added, count }) : invalid > 0 && tn('import.skipped', invalid)}
          </p>
          {hasStarted && <progress value={added} max={count} aria-label={t('import.progress', { added, count })} />}
          <GuardedButton
            type="submit"
            class="button"
            data-testid="import-submit"
            aria-disabled={action.isBusy}
            disabled={count === 0 || count > space || level === undefined}
            onClick={submit}
          >
            {action.error ? t('ui.retry') : tn('import.submit', count)}
          </GuardedButton>
        </div>
      )}
    </>
  );
}

interface DefaultsProps {
  form: Form;
  /** Undefined if the file decides the currency. */
  currencies: readonly string[] | undefined;
  needsStart: boolean;
  onChange: (change: Partial<Form>) => void;
}

function Defaults({ form, currencies, needsStart, onChange }: DefaultsProps): VNode {
  const { currency } = form;
  return (
    <fieldset class="import-fields">
      <legend>{t('import.defaults')}</legend>
      {currencies && (
        <Field name="import-currency" label="studio.field.currency">
          {(control) => (
            <select
              {...control}
              value={currency}
              onChange={(event) => onChange(defaultAmounts(event.currentTarget.value))}
            >
              {[...new Set([...currencies, currency])].map((code) => (
                <option key={code} value={code}>
                  {code}
                </option>
              ))}
            </select>
          )}
        </Field>
      )}
      {needsStart && (
        <AmountField
          name="import-start"
          label="studio.field.start"
          currency={currency}
          value={form.start}
          onInput={(start) => onChange({ currency, start })}
        />
      )}
      <AmountField
        name="import-step"
        label="studio.field.step"
        currency={currency}
        value={form.step}
        onInput={(step) => onChange({ currency, step })}
      />
      <DurationField
        name="import-duration"
        value={form.durationMs}
        onChange={(durationMs) => onChange({ durationMs })}
      />
      <Field name="import-preset" label="studio.field.preset">
        {(control) => (
          <select
            {...control}
            value={form.preset}
            onChange={(event) => onChange({ preset: event.currentTarget.value as Preset })}
          >
            {(Object.keys(presets) as Preset[]).map((name) => (
              <option key={name} value={name}>
                {t(`studio.preset.${name}`)}
              </option>
            ))}
          </select>
        )}
      </Field>
    </fieldset>
  );
}
