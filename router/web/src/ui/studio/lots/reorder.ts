/** Reorders the queue by dragging or with the keyboard. */
import type { RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Lot, type Show } from '../../../core/show';
import { inOrder, isWaiting, moveTo } from '../../../core/studio';
import { t } from '../../../i18n';
import { isOutdatedWrite } from '../../../net/precondition';
import { getOwnShow, reorderLots, type ShownQueue } from '../../../net/studio';
import type { Action } from '../../../state/action';
import type { ShowRoom } from '../../../state/show';
import { announce } from '../../announce';

export interface Reordering {
  /** The waiting lots, in an order that the server may not have confirmed yet. */
  waiting: Lot[];
  list: RefObject<HTMLOListElement | null>;
  dragged: string | undefined;
  move: (lot: Lot, index: number, control: HTMLElement) => void;
  drag: (lot: Lot) => void;
}

/** Moves lots to the front. If the queue is no longer as it was shown, this fails and shows the current one. */
export async function saveOrder(room: ShowRoom, shown: ShownQueue, order: string[]): Promise<Show> {
  try {
    const saved = await reorderLots(shown, order);
    room.changed(saved);
    return saved;
  } catch (caught) {
    if (isOutdatedWrite(caught)) room.changed(await getOwnShow(room.id));
    throw caught;
  }
}

/** The text of a failure of `saveOrder`, or of any other request. */
export const orderError = ({ problem, error }: Action): string | undefined =>
  problem?.status === 412 ? t('studio.orderChanged') : error;

/** Shows a new order at once, and sends the changes one at a time so that the last one wins. */
function useOrder(
  room: ShowRoom,
  show: Show,
  action: Action,
): { order: string[]; preview: (order: string[]) => void; save: (order: string[]) => void } {
  const [order, preview] = useState<string[]>([]);
  const lastRequest = useRef<Promise<Show | undefined>>(Promise.resolve(undefined));
  const save = (next: string[]) => {
    preview(next);
    // A move that was made on top of an unconfirmed one rests on that one's result.
    const request = lastRequest.current
      .then((own) => saveOrder(room, own && own.version > show.version ? own : show, next))
      .finally(() => preview((shown) => (shown === next ? [] : shown)));
    lastRequest.current = request.catch(() => undefined);
    action.run(() => request);
  };
  return { order, preview, save };
}

/** Follows a drag on the window, because moving a row in the DOM releases its pointer capture. */
function followDrag(list: HTMLElement, onMove: (index: number) => void, onEnd: () => void): void {
  const abort = new AbortController();
  const end = () => {
    abort.abort();
    onEnd();
  };
  addEventListener(
    'pointermove',
    ({ clientY }) => onMove([...list.children].filter((row) => row.getBoundingClientRect().bottom < clientY).length),
    { signal: abort.signal },
  );
  addEventListener('pointerup', end, { signal: abort.signal });
  addEventListener('pointercancel', end, { signal: abort.signal });
}

export function useReordering(room: ShowRoom, show: Show, action: Action): Reordering {
  const { order, preview, save } = useOrder(room, show, action);
  const [dragged, setDragged] = useState<string | undefined>(undefined);
  const list = useRef<HTMLOListElement>(null);
  const refocus = useRef<HTMLElement | null>(null);
  // Moving a row in the DOM also drops its focus.
  useLayoutEffect(() => {
    refocus.current?.focus();
    refocus.current = null;
  });
  const waiting = inOrder(show.lots.filter(isWaiting), order);
  const ids = waiting.map(({ auction }) => auction);
  const move = (lot: Lot, index: number, control: HTMLElement) => {
    const next = moveTo(ids, lot.auction, index);
    refocus.current = control.closest('li')?.querySelector('.grip') ?? null;
    save(next);
    announce(t('studio.lot.moved', { title: lot.title, n: next.indexOf(lot.auction) + 1, count: next.length }));
  };
  const drag = ({ auction }: Lot) => {
    let next: string[] | undefined;
    setDragged(auction);
    if (list.current)
      followDrag(
        list.current,
        (index) => preview((next = moveTo(ids, auction, index))),
        () => {
          setDragged(undefined);
          if (next) save(next);
        },
      );
  };
  return { waiting, list, dragged, move, drag };
}
