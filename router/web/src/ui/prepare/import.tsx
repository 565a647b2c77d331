/** The preview in which a seller checks and corrects lots from a spreadsheet or from photos, and then adds them. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { levelChoice } from '../../core/bidders';
import { blankForm, defaultAmounts, type Form, type Preset, presets } from '../../core/draft';
import { type CheckedRow, refusedRow } from '../../core/import/check';
import { type Answers, type Outcome, type Topic, topicId, withAnswer } from '../../core/import/decisions';
import { numbersInUse, rowChecker } from '../../core/import/labels';
import type { Cells, Column } from '../../core/import/names';
import { type Item, SHOW_LOTS_MAX } from '../../core/import/plan';
import { type LotTable, readLots } from '../../core/import/read';
import { confirmationsOf, filterRows } from '../../core/import/review';
import { type LotRow, missingPhotos, photoMatcher, rowsOfPhotos } from '../../core/import/rows';
import { tablesOf } from '../../core/import/tables';
import type { Show } from '../../core/show';
import type { Sheet } from '../../core/table/sheet';
import { money, t, tn } from '../../i18n';
import { problemOf } from '../../net/api';
import { type Action, useSingleAction } from '../../state/action';
import { useLotAdder } from '../../state/addlots';
import { useCurrencies } from '../../state/catalog';
import { isOutcomeUnknown } from '../../state/creation';
import { defaultCurrency } from '../../state/currency';
import { rememberImport } from '../../state/lastimport';
import { usePaymentSetup } from '../../state/payments';
import type { ShowRoom } from '../../state/show';
import { Photo } from '../icons';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { plainOptions } from '../kit/options';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';
import { AmountField, DurationField, Field, LOT_DURATION_MS } from '../studio/fields';
import { useOfferedLevels } from '../studio/level';
import { FileButton, PHOTO_ACCEPT } from '../kit/filebutton';
import { FirstLots } from './firstlots';
import { hasErrors, type PreviewEntry, PreviewRows } from './previewrows';
import { Decisions, type OnAnswer, OpenQuestion } from './reading';
import { ConfirmBox, focusUnconfirmed, LeftOut, OtherFilters, useIdSet } from './review';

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
  const answer = (topic: Topic, key: string): void => setAnswers(withAnswer(answers, outcome.decisions, topic, key));
  // The button that answered a question is gone, and would take the focus with it.
  useEffect(
    () => document.querySelector<HTMLElement>('.import-dialog h3')?.focus(),
    ['question' in outcome && topicId(outcome.question.topic)],
  );
  return (
    <Dialog title={t('prepare.importFile')} class="import-dialog" testId="import" onClose={props.onClose}>
      {/* Corrections, filters and confirmations belong to one table. */}
      <TableImport
        {...props}
        key={`${answers.encoding} ${answers.table}`}
        outcome={outcome}
        photos={photos}
        onAnswer={answer}
        onPhotos={setPhotos}
      />
    </Dialog>
  );
}

interface TableImportProps extends ImportProps {
  outcome: Outcome<LotTable>;
  photos: readonly File[];
  onAnswer: OnAnswer;
  onPhotos: (photos: File[]) => void;
}

function TableImport({ outcome, photos, onAnswer, onPhotos, ...props }: TableImportProps): VNode {
  const confirmed = useIdSet();
  const excluded = useIdSet();
  const match = useMemo(() => photoMatcher(photos), [photos]);
  const lots = 'result' in outcome ? outcome.result : undefined;
  const rows = lots && filterRows(lots.rows, lots.review, excluded.ids);
  const confirmations = lots ? confirmationsOf(lots.review, outcome.decisions) : [];
  const ofLots = confirmations.find(({ kind }) => kind === 'lots');
  const matched = new Set(rows?.flatMap(({ cells }) => match(cells))).size;
  const missingOf = ({ cells }: LotRow): string[] => (photos.length > 0 ? missingPhotos(cells, match) : []);
  const missing = new Set(rows?.flatMap(missingOf)).size;
  return (
    <Preview
      {...props}
      rows={rows}
      missingOf={missingOf}
      fileCurrency={lots?.currency}
      photosOf={({ cells }) => match(cells)}
      unconfirmed={confirmations.filter(({ id }) => !confirmed.ids.has(id)).length}
      header={(items) => (
        <FirstLots items={items}>
          {ofLots && items.length > 0 && <ConfirmBox confirmation={ofLots} confirmed={confirmed} />}
        </FirstLots>
      )}
    >
      {'question' in outcome && <OpenQuestion question={outcome.question} onAnswer={onAnswer} />}
      <LeftOut confirmations={confirmations} confirmed={confirmed} excluded={excluded} onAnswer={onAnswer} />
      <Decisions decisions={outcome.decisions} onAnswer={onAnswer} />
      {lots && <OtherFilters columns={lots.review.columns} excluded={excluded} />}
      {lots && (
        <div class="lever-row">
          <FileButton accept={PHOTO_ACCEPT} multiple testId="import-photos" onFiles={onPhotos}>
            <Photo />
            {t('import.attach')}
          </FileButton>
          <p class="hint" role="status">
            {photos.length > 0 ? t('import.matched', { matched, count: photos.length }) : t('import.attachHint')}
            {missing > 0 && <b>{` ${tn('import.missingPhotos', missing)}`}</b>}
          </p>
        </div>
      )}
    </Preview>
  );
}

interface PreviewProps extends ImportProps {
  /** Undefined while a question is open. */
  rows: readonly LotRow[] | undefined;
  fileCurrency?: string | undefined;
  photosOf: (row: LotRow) => File[];
  missingOf?: (row: LotRow) => string[];
  /** How many confirmations the seller has yet to give. */
  unconfirmed?: number;
  header?: (items: readonly Item<File>[]) => VNode;
  children?: ComponentChildren;
}

function priceRanges(items: readonly Item<File>[]): string {
  const ranges = [...new Set(items.map(({ body }) => body.currency))].map((currency) => {
    const prices = items.flatMap(({ body }) => (body.currency === currency ? body.start_price : []));
    return [...new Set([Math.min(...prices), Math.max(...prices)])].map((minor) => money(minor, currency)).join(' – ');
  });
  return ranges.join(', ');
}

/** Explains the refusal of a lot number that the preview cannot foresee. */
function failureText({ problem, error }: Action): string | undefined {
  return problem?.code === 'label_taken' ? t('import.labelTaken') : error;
}

/** The lines that are in the show, and the server's refusals of the others. */
interface Results {
  added: ReadonlySet<number>;
  /** By the JSON of the body, so that correcting a row clears its refusal. */
  refusals: ReadonlyMap<string, unknown>;
}

function withRefusal(checked: CheckedRow, { refusals }: Results): CheckedRow {
  if (!checked.ok || refusals.size === 0) return checked;
  const refusal = refusals.get(JSON.stringify(checked.body));
  return refusal ? refusedRow(checked.body, problemOf(refusal)) : checked;
}

function Preview({
  room,
  show,
  rows,
  fileCurrency,
  photosOf,
  missingOf,
  unconfirmed = 0,
  header,
  children,
  onClose,
}: PreviewProps): VNode {
  const currencies = useCurrencies();
  const { level } = levelChoice(useOfferedLevels(), undefined, show.bidder_level);
  const [chosen, setChosen] = useState<Partial<Form>>({});
  const [edits, setEdits] = useState<Record<number, Cells>>({});
  const [included, setIncluded] = useState<Record<number, boolean>>({});
  const [results, setResults] = useState<Results>({ added: new Set(), refusals: new Map() });
  const priceLimits = usePaymentSetup()?.price_limits;
  // The show grows during the import, which must not change the preview.
  const [{ usual, space, inUse, sent }] = useState({
    usual: defaultCurrency(show),
    space: SHOW_LOTS_MAX - show.lots.length,
    inUse: numbersInUse(show),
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
  const cellsOf = ({ line, cells }: LotRow): Cells => ({ ...cells, ...edits[line] });
  const check = rowChecker((rows ?? []).map(cellsOf), inUse, { defaults, currencies, priceLimits });
  // Rows that were added are still checked, because they keep their lot numbers from the others.
  const checkedRows = (rows ?? []).map((row): PreviewEntry => {
    const { line, doubt, isShifted: wasShifted } = row;
    const edited = edits[line];
    const cells = cellsOf(row);
    const checked = (included[line] ?? !row.isLeftOut) ? withRefusal(check(cells), results) : undefined;
    const photos = { files: photosOf(row), missingPhotos: missingOf?.(row) ?? [] };
    return { line, doubt, cells, edited, checked, wasShifted, isShifted: wasShifted && !edited, ...photos };
  });
  const entries = checkedRows.filter(({ line }) => !results.added.has(line));
  const items = entries.flatMap(({ line, checked, isShifted, files }): (Item<File> & { line: number })[] =>
    checked?.ok && !isShifted
      ? [{ line, body: checked.body, quantity: checked.quantity, label: checked.label, files }]
      : [],
  );
  const count = items.reduce((sum, { quantity }) => sum + quantity, 0);
  const invalid = entries.filter(hasErrors).length;
  // A batch without a response may be in the show, and a changed preview would add its rows again.
  const mayHaveAdded = sent.size > 0 && action.problem !== undefined && isOutcomeUnknown(action.problem);
  const hasStarted = action.isBusy || added > 0 || mayHaveAdded;
  // A corrected row's field can be filtered out of the page.
  const isEdited =
    Object.keys(edits).length > 0 || (rows ?? []).some(({ line, isLeftOut }) => included[line] === Boolean(isLeftOut));
  const submit = (): void =>
    action.run(async () => {
      const { count: addedLots, refusals } = await add(items);
      if (addedLots > 0) toast(tn('import.done', addedLots));
      if (refusals.size === 0) return onClose();
      const accepted = items.filter((_, index) => !refusals.has(index));
      const refused = [...refusals].map(([index, error]) => [JSON.stringify(items[index]?.body), error] as const);
      setResults({
        added: new Set([...results.added, ...accepted.map(({ line }) => line)]),
        refusals: new Map([...results.refusals, ...refused]),
      });
    });
  const edit = (line: number, column: Column, text: string): void =>
    setEdits((all) => ({ ...all, [line]: { ...all[line], [column]: text } }));
  return (
    <>
      <span hidden data-unsaved={String(isEdited)} />
      <fieldset class="stack" disabled={hasStarted}>
        {rows && header?.(items)}
        {children}
        {rows && (
          <>
            <Defaults
              form={defaults}
              currencies={fileCurrency ? undefined : currencies}
              needsStart={rows.some(({ cells }) => cells.start === undefined)}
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
          {count > space && <ErrorLine text={t('import.tooMany', { count, space })} />}
          <ErrorLine text={failureText(action)} />
          {results.refusals.size > 0 && invalid > 0 && <ErrorLine text={t('import.someRefused')} />}
          <p class="hint" role="status" data-testid="import-status">
            {count > 0 && <b class="import-range">{t('import.range', { range: priceRanges(items) })}</b>}
            {hasStarted ? t('import.progress', { added, count }) : invalid > 0 && tn('import.skipped', invalid)}
          </p>
          {hasStarted && <progress value={added} max={count} aria-label={t('import.progress', { added, count })} />}
          {unconfirmed > 0 && count > 0 ? (
            <button type="button" class="button soft" data-testid="import-unconfirmed" onClick={focusUnconfirmed}>
              {tn('import.unconfirmed', unconfirmed)}
            </button>
          ) : (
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
          )}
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
              {plainOptions([...new Set([...currencies, currency])])}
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
