/** Expands items into the lots that will be created. A quantity runs as numbered lots that share their photos. */
import { type Body, TITLE_MAX } from '../draft';

export const QUANTITY_MAX = 100;
/** The server's limit. */
export const SHOW_LOTS_MAX = 1_000;

export interface Item<F> {
  body: Body;
  quantity: number;
  files: readonly F[];
  /** A lot of the show whose photos the item uses if it has no files. */
  mediaOf?: string | undefined;
}

export interface PlannedLot<F> {
  body: Body;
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

export function planLots<F>(items: readonly Item<F>[]): PlannedLot<F>[] {
  const lots: PlannedLot<F>[] = [];
  for (const { body, quantity, files, mediaOf } of items) {
    const shared = files.length > 0 ? undefined : mediaOf;
    const first = lots.length;
    for (let number = 1; number <= quantity; number += 1) {
      lots.push({
        body: { ...body, title: numbered(body.title, number, quantity) },
        files: number === 1 ? files : [],
        mediaOf: shared ?? (number === 1 ? undefined : first),
      });
    }
  }
  return lots;
}
