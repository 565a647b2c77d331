/** The rows of an import's preview. A cell with an error becomes a field, so it can be corrected in place. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { CheckedRow } from '../../core/import/check';
import type { RowDoubt } from '../../core/import/decisions';
import { type Cells, type Column, COLUMNS } from '../../core/import/names';
import { copyLabel, type Item } from '../../core/import/plan';
import { type Key, money, t, tn } from '../../i18n';
import { termsLine } from '../studio/desk';
import { FilePreview } from '../studio/media';

export const COLUMN_LABELS: Record<Column, Key> = {
  title: 'studio.field.title',
  start: 'studio.field.start',
  description: 'studio.field.description',
  quantity: 'prepare.quantity',
  step: 'studio.field.step',
  reserve: 'studio.field.reserve',
  buyNow: 'studio.field.buyNow',
  duration: 'studio.field.duration',
  currency: 'studio.field.currency',
  photos: 'import.photoNames',
  label: 'studio.label',
};

const PAGE_ROWS = 100;

export interface PreviewEntry {
  line: number;
  /** With the seller's corrections, which are also in `edited`. */
  cells: Cells;
  edited: Cells | undefined;
  doubt: RowDoubt | undefined;
  /** Undefined if the row is left out. */
  checked: CheckedRow | undefined;
  /** Whether the file's row was shifted, and whether it still counts as such because nothing was corrected. */
  wasShifted: boolean;
  isShifted: boolean;
  files: readonly File[];
  /** The photos that it names, but that are not attached. */
  missingPhotos: readonly string[];
}

interface RowOptions {
  /** The placeholder of a row that has no starting bid of its own. */
  defaultStart: string;
  onEdit: (line: number, column: Column, text: string) => void;
  onInclude: (line: number, isIncluded: boolean) => void;
}

export const hasErrors = ({ checked, isShifted }: PreviewEntry): boolean => !!checked && (!checked.ok || isShifted);

export function PreviewRows({ entries, ...options }: RowOptions & { entries: readonly PreviewEntry[] }): VNode {
  // The rows are fixed when the filter is chosen, so that one does not vanish while it is being corrected.
  const [filter, setFilter] = useState<{ name: string; lines: ReadonlySet<number> } | undefined>(undefined);
  const [limit, setLimit] = useState(PAGE_ROWS);
  const shown = entries.filter(({ line }) => filter?.lines.has(line) ?? true);
  const chip = (name: 'errors' | 'doubts', matching: readonly PreviewEntry[]): VNode | false =>
    (matching.length > 0 || filter?.name === name) && (
      <button
        type="button"
        class="chip"
        aria-pressed={filter?.name === name}
        data-testid={`import-${name}`}
        onClick={() => setFilter({ name, lines: new Set(matching.map(({ line }) => line)) })}
      >
        {tn(name === 'errors' ? 'import.invalid' : 'import.doubtful', matching.length)}
      </button>
    );
  return (
    <>
      <div class="chips">
        <button type="button" class="chip" aria-pressed={!filter} onClick={() => setFilter(undefined)}>
          {tn('import.rows', entries.length)}
        </button>
        {chip('errors', entries.filter(hasErrors))}
        {chip(
          'doubts',
          entries.filter(({ doubt }) => doubt),
        )}
      </div>
      <ol class="import-rows">
        {shown.slice(0, limit).map((entry) => (
          <PreviewRow key={entry.line} entry={entry} {...options} />
        ))}
      </ol>
      {shown.length > limit && (
        <button type="button" class="button soft" onClick={() => setLimit(limit + PAGE_ROWS)}>
          {t('ui.more')}
        </button>
      )}
    </>
  );
}

type Terms = Pick<Item<File>, 'body' | 'quantity' | 'label'>;

export function optionalTerms({ body, quantity, label }: Terms): string[] {
  const amount = (name: Key, minor: number | undefined): string | false =>
    minor !== undefined && `${t(name)} ${money(minor, body.currency)}`;
  const range = label ? ` (${copyLabel(label, 1, quantity)}–${copyLabel(label, quantity, quantity)})` : '';
  return [
    quantity > 1 && tn('studio.lotCount', quantity) + range,
    amount('import.hiddenReserve', body.reserve),
    amount('studio.field.buyNow', body.buy_now),
  ].filter((term) => term !== false);
}

/** What the row was understood to mean. */
const summary = (terms: Terms): string =>
  [
    terms.label && t('show.lot', { n: terms.label }),
    termsLine(terms.body),
    ...optionalTerms(terms),
    terms.body.description,
  ]
    .filter(Boolean)
    .join(' · ');

function PreviewRow({ entry, defaultStart, onEdit, onInclude }: RowOptions & { entry: PreviewEntry }): VNode {
  const {
    line,
    doubt,
    cells,
    edited,
    checked,
    isShifted,
    files: [photo],
    missingPhotos,
  } = entry;
  const errors = !checked || checked.ok ? {} : checked.errors;
  const bound = checked?.ok === false ? checked.limit : undefined;
  const limit = bound ? money(bound.amount, bound.currency) : '';
  const isShown = (column: Column): boolean =>
    column === 'title' ||
    column === 'start' ||
    (column === 'label' && column in cells) ||
    column in errors ||
    column in { ...edited } ||
    (entry.wasShifted && column in cells);
  const messages = COLUMNS.flatMap((column) => {
    const error = errors[column];
    return error ? [`${t(COLUMN_LABELS[column])}: ${t(`import.error.${error}`, { limit })}`] : [];
  });
  if (checked && isShifted) messages.unshift(t('import.error.shifted'));
  return (
    <li data-line={line} data-valid={messages.length === 0} data-doubt={doubt}>
      <label class="import-line digits">
        <input
          type="checkbox"
          checked={!!checked}
          aria-label={t('import.include', { line })}
          onChange={(event) => onInclude(line, event.currentTarget.checked)}
        />
        {line}
      </label>
      {photo && (
        <span class="tile">
          <FilePreview file={photo} />
        </span>
      )}
      <div class="import-cells">
        {COLUMNS.filter(isShown).map((column) => (
          <input
            key={column}
            name={column}
            autocomplete="off"
            disabled={!checked}
            value={cells[column] ?? ''}
            placeholder={column === 'start' && cells.start === undefined ? defaultStart : t(COLUMN_LABELS[column])}
            aria-label={t('import.cell', { line, column: t(COLUMN_LABELS[column]) })}
            aria-invalid={column in errors}
            aria-describedby={`import-note-${line}`}
            onInput={(event) => onEdit(line, column, event.currentTarget.value)}
          />
        ))}
        <div id={`import-note-${line}`} class="import-note">
          {doubt && <span class="badge warn">{t(`import.doubt.${doubt}`)}</span>}
          {checked && missingPhotos.length > 0 && (
            <p class="banner warn">{t('import.notAttached', { names: missingPhotos.join(', ') })}</p>
          )}
          {messages.map((message) => (
            <p key={message} class="field-error">
              {message}
            </p>
          ))}
          {checked?.ok && !isShifted && <p class="hint money clamp">{summary(checked)}</p>}
        </div>
      </div>
    </li>
  );
}
