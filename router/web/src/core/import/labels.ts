/** Checks the seller's own lot numbers by the server's rules, so that an import does not fail halfway. */
import { type Show, shownNumber } from '../show';
import { type CellError, type CheckedRow, checkRow, type ImportRules, optional } from './check';
import type { Cells } from './names';
import { copyLabel } from './plan';

const LABEL = /^[\p{L}\p{N}][\p{L}\p{N}\-./_ ]{0,11}$/u;

const labelOf = ({ label = '' }: Cells): string => optional(label.normalize('NFKC')).replace(/^#\s*(?=.*\d)/, '');

/** An unsold lot gives up its number when it is relisted. */
export const numbersInUse = (show: Show): string[] =>
  show.lots.filter((lot) => !lot.relisted_as || lot.outcome === 'sold').map(shownNumber);

/**
 * Returns a function that checks the rows to import, one after another. Of two rows with one number, the second fails.
 *
 * If only some of `all` have a number, the others count on from the highest. The server cannot number them, because it
 * might assign a number that a later batch asks for.
 */
export function rowChecker(
  all: readonly Cells[],
  inUse: readonly string[],
  rules: ImportRules,
): (cells: Cells) => CheckedRow {
  const own = all.map(labelOf).filter(Boolean);
  const clashes = new Map<string, CellError>(inUse.map((label) => [label.toLowerCase(), 'labelInShow']));
  const valid = [...own, ...inUse].filter((label) => LABEL.test(label));
  let highest = Math.max(0, ...valid.map((label) => Number.parseInt(label, 10) || 0));
  return (cells) => {
    const checked = checkRow(cells, rules);
    if (own.length === 0 || !checked.ok) return checked;
    if (!labelOf(cells)) highest += 1;
    const label = labelOf(cells) || String(highest);
    const copies = Array.from({ length: checked.quantity }, (_, at) => copyLabel(label, at + 1, checked.quantity));
    if (!copies.every((copy) => LABEL.test(copy))) return { ok: false, errors: { label: 'label' } };
    const keys = [label, ...copies].map((text) => text.toLowerCase());
    const clash = keys.map((key) => clashes.get(key)).find(Boolean);
    if (clash) return { ok: false, errors: { label: clash } };
    for (const key of keys) clashes.set(key, 'labelInFile');
    return { ...checked, label };
  };
}
