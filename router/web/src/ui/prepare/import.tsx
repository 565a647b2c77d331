/** The preview in which a seller checks and corrects lots from a spreadsheet or from photos, and then adds them. */
import type { ComponentChildren, VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { levelChoice } from '../../core/bidders';
import { blankForm, defaultAmounts, type Form, type Preset, presets } from '../../core/draft';
import { checkRow, detectCurrency } from '../../core/import/check';
import { type Item, SHOW_LOTS_MAX } from '../../core/import/plan';
import {
  type Cells,
  type Column,
  COLUMNS,
  headerOf,
  likeliestSheet,
  type LotRow,
  photoMatcher,
  remarksOf,
  rowsOf,
  rowsOfPhotos,
} from '../../core/import/rows';
import type { Show } from '../../core/show';
import type { Header } from '../../core/table/header';
import type { Sheet } from '../../core/table/sheet';
import { t, tn } from '../../i18n';
import { useSingleAction } from '../../state/action';
import { useLotAdder } from '../../state/addlots';
import { useCurrencies } from '../../state/catalog';
import { defaultCurrency } from '../../state/currency';
import type { ShowRoom } from '../../state/show';
import { Photo } from '../icons';
import { Dialog } from '../kit/dialog';
import { toast } from '../kit/toast';
import { AmountField, DurationField, ErrorBanner, Field, LOT_DURATION_MS } from '../studio/fields';
import { useOfferedLevels } from '../studio/level';
import { FileButton, PHOTO_ACCEPT } from '../kit/filebutton';
import { COLUMN_LABELS, type PreviewEntry, PreviewRows } from './previewrows';

interface ImportProps {
  room: ShowRoom;
  show: Show;
  onClose: () => void;
}

const NO_REMARKS: Cells = {};

export function PhotoImport({ photos, ...props }: ImportProps & { photos: readonly File[] }): VNode {
  const rows = useMemo(() => rowsOfPhotos(photos), [photos]);
  const photosOf = ({ line }: LotRow): File[] => photos.slice(line - 1, line);
  return (
    <Dialog title={t('prepare.fromPhotos')} class="import-dialog" testId="import" onClose={props.onClose}>
      <Preview {...props} rows={rows} remarks={NO_REMARKS} photosOf={photosOf} />
    </Dialog>
  );
}

export function SheetImport({ sheets, ...props }: ImportProps & { sheets: readonly Sheet[] }): VNode {
  const [index, setIndex] = useState(() => likeliestSheet(sheets));
  const sheet = sheets[index];
  const picker = sheets.length > 1 && (
    <Field name="sheet" label="import.sheet">
      {(control) => (
        <select {...control} value={index} onChange={(event) => setIndex(Number(event.currentTarget.value))}>
          {sheets.map(({ name }, at) => (
            <option key={name} value={at}>
              {name}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
  return (
    <Dialog title={t('prepare.importFile')} class="import-dialog" testId="import" onClose={props.onClose}>
      {sheet && (
        <SheetPreview key={index} {...props} sheet={sheet}>
          {picker}
        </SheetPreview>
      )}
    </Dialog>
  );
}

interface SheetPreviewProps extends ImportProps {
  sheet: Sheet;
  children: ComponentChildren;
}

function SheetPreview({ sheet, children, ...props }: SheetPreviewProps): VNode {
  const [header, setHeader] = useState(() => headerOf(sheet));
  const [photos, setPhotos] = useState<File[]>([]);
  const hasTitles = header.columns.title !== undefined;
  const rows = useMemo(() => (hasTitles ? rowsOf(sheet, header) : []), [sheet, header, hasTitles]);
  const remarks = useMemo(() => remarksOf(sheet, header), [sheet, header]);
  const match = useMemo(() => photoMatcher(photos), [photos]);
  const matched = new Set(rows.flatMap(({ cells }) => match(cells))).size;
  return (
    <Preview {...props} rows={rows} remarks={remarks} photosOf={({ cells }) => match(cells)}>
      {children}
      {!hasTitles && (
        <p class="banner warn" role="status">
          {t('import.chooseColumns')}
        </p>
      )}
      <ColumnChoice sheet={sheet} header={header} onChange={setHeader} />
      <div class="lever-row">
        <FileButton accept={PHOTO_ACCEPT} multiple testId="import-photos" onFiles={setPhotos}>
          <Photo />
          {t('import.attach')}
        </FileButton>
        <p class="hint" role="status">
          {photos.length > 0 ? t('import.matched', { matched, count: photos.length }) : t('import.attachHint')}
        </p>
      </div>
    </Preview>
  );
}

interface ColumnChoiceProps {
  sheet: Sheet;
  header: Header<Column>;
  onChange: (header: Header<Column>) => void;
}

function ColumnChoice({ sheet: { rows }, header, onChange }: ColumnChoiceProps): VNode {
  const [startsOpen] = useState(header.columns.title === undefined || header.columns.start === undefined);
  // Without a header, the first of the widest rows serves as an example.
  const names = rows[header.row] ?? rows.reduce((widest, row) => (row.length > widest.length ? row : widest), []);
  const used = new Set(Object.values(header.columns));
  const ignored = names.filter((name, index) => name !== '' && !used.has(index)).join(', ');
  const choose = (column: Column, value: string): void => {
    const columns = { ...header.columns, [column]: Number(value) };
    if (value === '') delete columns[column];
    onChange({ ...header, columns });
  };
  return (
    <div>
      <details class="disclosure" open={startsOpen}>
        <summary>{t('import.columns')}</summary>
        <div class="import-fields">
          {COLUMNS.map((column) => (
            <Field key={column} name={`column-${column}`} label={COLUMN_LABELS[column]}>
              {(control) => (
                <select
                  {...control}
                  value={header.columns[column] ?? ''}
                  onChange={(event) => choose(column, event.currentTarget.value)}
                >
                  <option value="">{t('import.noColumn')}</option>
                  {names.map((name, index) => (
                    <option key={index} value={index}>{`${index + 1}. ${name}`}</option>
                  ))}
                </select>
              )}
            </Field>
          ))}
        </div>
      </details>
      {header.row >= 0 && ignored !== '' && <p class="hint">{t('import.ignored', { names: ignored })}</p>}
    </div>
  );
}

interface PreviewProps extends ImportProps {
  rows: readonly LotRow[];
  remarks: Cells;
  photosOf: (row: LotRow) => File[];
  children?: ComponentChildren;
}

function Preview({ room, show, rows, remarks, photosOf, children, onClose }: PreviewProps): VNode {
  const currencies = useCurrencies();
  const { level } = levelChoice(useOfferedLevels(), undefined, show.bidder_level);
  const [chosen, setChosen] = useState<Partial<Form>>({});
  const [edits, setEdits] = useState<Record<number, Cells>>({});
  // The show grows during the import, which must not change the preview.
  const [{ usual, space }] = useState({ usual: defaultCurrency(show), space: SHOW_LOTS_MAX - show.lots.length });
  const { added, add } = useLotAdder(room);
  const action = useSingleAction();
  const currency =
    detectCurrency(
      remarks,
      rows.map(({ cells }) => cells),
      currencies,
    ) ?? usual;
  const defaults = { ...blankForm(chosen.currency ?? currency, LOT_DURATION_MS), ...chosen, level };
  const entries = rows.slice(0, SHOW_LOTS_MAX).map((row): PreviewEntry => {
    const edited = edits[row.line];
    const cells = { ...row.cells, ...edited };
    const checked = checkRow(cells, { defaults, remarks, currencies });
    const { line, isShifted: wasShifted } = row;
    return { line, cells, edited, checked, wasShifted, isShifted: wasShifted && !edited, files: photosOf(row) };
  });
  const items = entries.flatMap(({ checked, isShifted, files }): Item<File>[] =>
    checked.ok && !isShifted ? [{ body: checked.body, quantity: checked.quantity, files }] : [],
  );
  // Rows past the limit are not previewed, so such a file is refused even if its valid rows would fit.
  const count = rows.length > entries.length ? rows.length : items.reduce((sum, { quantity }) => sum + quantity, 0);
  const invalid = entries.length - items.length;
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
        <Defaults
          form={defaults}
          currencies={currencies}
          needsStart={rows[0]?.cells.start === undefined}
          onChange={(change) => setChosen({ ...chosen, ...change })}
        />
        <PreviewRows entries={entries} invalid={invalid} defaultStart={defaults.start} onEdit={edit} />
      </fieldset>
      <div class="form-footer">
        {count > space && <ErrorBanner text={t('import.tooMany', { count, space })} />}
        <ErrorBanner text={action.error} />
        <p class="hint" role="status" data-testid="import-status">
          {hasStarted ? t('import.progress', { added, count }) : invalid > 0 && tn('import.skipped', invalid)}
        </p>
        {hasStarted && <progress value={added} max={count} aria-label={t('import.progress', { added, count })} />}
        <button
          type="submit"
          class="button"
          data-testid="import-submit"
          aria-disabled={action.isBusy}
          disabled={count === 0 || count > space || level === undefined}
          onClick={submit}
        >
          {action.error ? t('ui.retry') : tn('import.submit', count)}
        </button>
      </div>
    </>
  );
}

interface DefaultsProps {
  form: Form;
  currencies: readonly string[];
  needsStart: boolean;
  onChange: (change: Partial<Form>) => void;
}

function Defaults({ form, currencies, needsStart, onChange }: DefaultsProps): VNode {
  const { currency } = form;
  return (
    <fieldset class="import-fields">
      <legend>{t('import.defaults')}</legend>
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
