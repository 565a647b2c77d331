/** Expands items into the lots that will be created. A quantity runs as numbered lots that share their photos. */
import { type Body, TITLE_MAX } from '../draft';

export const QUANTITY_MAX = 100;
/** The server's limit. */
export const SHOW_LOTS_MAX = 1_000;

export interface Item<F> {
  body: Body;
  quantity: number;
  /** The seller's own lot number. */
  label?: string | undefined;
  files: readonly F[];
  /** A lot of the show whose photos the item uses if it has no files. */
  mediaOf?: string | undefined;
}

export interface PlannedLot<F> {
  body: Body;
  label: string | undefined;
  files: readonly F[];
  /** The lot whose photos it shares: an id in the show, or an index in the plan. */
  mediaOf: string | number | undefined;
}

/** Blank means one. */
export function parseQuantity(text: string): number | undefined {
  const digits = /^(\d+)(?:\.0+)?\s*(?:개|점|ea|pcs?)?$/i.exec(text.normalize('NFKC').trim() || '1')?.[1];
  const quantity = Number(digits);
  return quantity >= 1 && quantity <= QUANTITY_MAX ? quantity : undefined;
}

const numbered = (title: string, number: number, quantity: number): string =>
  quantity > 1 ? `${title} #${number}` : title;

/** Whether the title is short enough with its highest number. */
export const fitsNumber = (title: string, quantity: number): boolean =>
  Array.from(numbered(title, quantity, quantity)).length <= TITLE_MAX;

/** A to Z from 0, and then AA, like a spreadsheet's columns. */
export const letters = (index: number): string =>
  (index < 26 ? '' : letters(Math.floor(index / 26) - 1)) + String.fromCharCode(65 + (index % 26));

/** The copies of lot 1 are 1a and 1b. Those of 1a are 1a-1 and 1a-2. `number` counts from 1. */
export function copyLabel(label: string, number: number, quantity: number): string {
  if (quantity === 1) return label;
  return /[a-z]$/i.test(label) ? `${label}-${number}` : label + letters(number - 1).toLowerCase();
}

/** For each lot of the plan, the index of its item. */
export const itemIndexes = (items: readonly { quantity: number }[]): number[] =>
  items.flatMap(({ quantity }, index) => Array.from({ length: quantity }, () => index));

export function planLots<F>(items: readonly Item<F>[]): PlannedLot<F>[] {
  const lots: PlannedLot<F>[] = [];
  for (const { body, quantity, label, files, mediaOf } of items) {
    const shared = files.length > 0 ? undefined : mediaOf;
    const first = lots.length;
    for (let number = 1; number <= quantity; number += 1) {
      lots.push({
        // "Mug #2" on lot 1b could be mistaken for lot 2.
        body: label ? body : { ...body, title: numbered(body.title, number, quantity) },
        label: label && copyLabel(label, number, quantity),
        files: number === 1 ? files : [],
        mediaOf: shared ?? (number === 1 ? undefined : first),
      });
    }
  }
  return lots;
}
