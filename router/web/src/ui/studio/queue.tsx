/** A show's lots: the queue, which the seller reorders by dragging or with the arrow keys, and the lots that have run. */
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Lot, Show } from '../../core/show';
import { inOrder, isWaiting, moveTo } from '../../core/studio';
import type { Auction } from '../../core/types';
import { money, t } from '../../i18n';
import { getAuction } from '../../net/api';
import { changeLot, listRecentSales, removeLot, reorderLots } from '../../net/studio';
import { type Action, useAction } from '../../state/action';
import { useLooks } from '../../state/looks';
import type { ShowRoom } from '../../state/show';
import { uploads } from '../../state/uploads';
import { announce } from '../announce';
import { Cover } from '../cover';
import { Plus, Skip, Up } from '../icons';
import { GuardedButton } from '../kit/guarded';
import { personName } from '../log';
import { AddLotDialog } from './addlot';
import { termsLine } from './desk';
import { ListingEditor } from './editors';
import { ErrorBanner } from './fields';
import { isAwaitingBuyer, UnpaidLot } from './unpaid';

const SALES_POLL_MS = 5_000;
const KEY_STEPS: Record<string, number> = { ArrowUp: -1, ArrowDown: 1, Home: -Infinity, End: Infinity };

/** Shows a new order at once, and sends the changes one at a time so that the last one wins. */
function useOrder(
  room: ShowRoom,
  action: Action,
): { order: string[]; preview: (order: string[]) => void; save: (order: string[]) => void } {
  const [order, preview] = useState<string[]>([]);
  const lastRequest = useRef<Promise<unknown>>(Promise.resolve());
  const save = (next: string[]) => {
    preview(next);
    const request = lastRequest.current
      .then(async () => room.changed(await reorderLots(room.id, next)))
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

export function LotQueue({ room, show }: { room: ShowRoom; show: Show }): VNode {
  const action = useAction();
  const { order, preview, save } = useOrder(room, action);
  const [editing, setEditing] = useState<Auction | undefined>(undefined);
  const [duplicated, setDuplicated] = useState<Auction | undefined>(undefined);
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
  const started = show.lots.filter((lot) => !isWaiting(lot)).toReversed();
  const canRelist = show.phase !== 'ended';
  const hasSales = canRelist && started.some(({ winner }) => winner);
  const [sales = []] = useLooks(SALES_POLL_MS, hasSales ? listRecentSales : undefined, [hasSales]);
  const change = (request: () => Promise<Show>) => action.run(async () => room.changed(await request()));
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
  return (
    <div class="queue" data-testid="queue">
      <ErrorBanner text={action.error} />
      {show.lots.length === 0 && <p class="empty">{t('studio.lot.none')}</p>}
      <ol ref={list} data-testid="waiting">
        {waiting.map((lot, index) => {
          const { auction, title } = lot;
          const toggle = lot.status === 'skipped' ? 'requeue' : 'skip';
          return (
            <li
              key={auction}
              class={dragged === auction ? 'queue-row dragged' : 'queue-row'}
              data-lot={auction}
              data-status={lot.status}
            >
              <button
                type="button"
                class="grip"
                aria-label={t('studio.lot.move', { title })}
                onPointerDown={(event) => event.button === 0 && drag(lot)}
                onKeyDown={(event) => {
                  const step = KEY_STEPS[event.key];
                  if (step === undefined) return;
                  event.preventDefault();
                  move(lot, index + step, event.currentTarget);
                }}
              />
              <button
                type="button"
                class="queue-lot"
                title={t('studio.edit')}
                data-action="edit"
                onClick={() => action.run(() => getAuction(auction, 'seller').then(setEditing))}
              >
                <LotSummary lot={lot}>
                  <WaitingNote lot={lot} />
                </LotSummary>
              </button>
              {index > 0 && toggle === 'skip' && (
                <GuardedButton
                  meaning={index}
                  class="icon-button"
                  aria-label={t('studio.lot.first', { title })}
                  title={t('studio.lot.first', { title })}
                  data-action="first"
                  onClick={(event) => move(lot, 0, event.currentTarget)}
                >
                  <Up />
                </GuardedButton>
              )}
              <GuardedButton
                meaning={`${toggle} ${index}`}
                class="icon-button"
                aria-label={t(`studio.lot.${toggle}`, { title })}
                title={t(`studio.lot.${toggle}`, { title })}
                data-action={toggle}
                onClick={() => change(() => changeLot(show.id, auction, toggle))}
              >
                {toggle === 'skip' ? <Skip /> : <Plus />}
              </GuardedButton>
            </li>
          );
        })}
      </ol>
      {started.length > 0 && <h2>{t('studio.lot.results')}</h2>}
      <ol data-testid="started">
        {started.map((lot, index) => {
          const relist = () => changeLot(show.id, lot.auction, 'relist');
          const unpaid = sales.find((sale) => sale.auction === lot.auction && isAwaitingBuyer(sale));
          return (
            <StartedLot
              key={lot.auction}
              lot={lot}
              index={index}
              onRelist={canRelist ? () => change(relist) : undefined}
            >
              {unpaid && !lot.relisted_as && (
                <UnpaidLot sale={unpaid} position={index} relist={async () => room.changed(await relist())} />
              )}
            </StartedLot>
          );
        })}
      </ol>
      {editing && ids.includes(editing.id) && (
        <ListingEditor
          auction={editing}
          onSaved={() => undefined}
          onClose={() => setEditing(undefined)}
          note={<p class="hint">{t('prepare.preBidsNote')}</p>}
        >
          <button
            type="button"
            class="button ghost-danger"
            data-action="remove"
            onClick={() => {
              setEditing(undefined);
              change(() => removeLot(show.id, editing.id));
            }}
          >
            {t('studio.lot.remove')}
          </button>
          <button
            type="button"
            class="button soft"
            data-action="duplicate"
            onClick={() => {
              setEditing(undefined);
              setDuplicated(editing);
            }}
          >
            {t('prepare.duplicate')}
          </button>
        </ListingEditor>
      )}
      {duplicated && (
        <AddLotDialog room={room} show={show} original={duplicated} onClose={() => setDuplicated(undefined)} />
      )}
    </div>
  );
}

function LotSummary({ lot, children }: { lot: Lot; children: ComponentChildren }): VNode {
  return (
    <>
      <span class="thumb">
        <Cover id={lot.auction} known={lot.cover ?? null} />
      </span>
      <span class="queue-text">
        <strong class="truncate">{lot.title}</strong>
        <span class="truncate money">{children}</span>
      </span>
    </>
  );
}

function WaitingNote({ lot }: { lot: Lot }): VNode {
  const own = uploads.value.filter(({ owner }) => owner === lot.auction);
  if (own.some(({ problem }) => problem)) return <span class="field-error">{t('goods.failed')}</span>;
  return (
    <>{own.length > 0 ? t('goods.sending') : lot.status === 'skipped' ? t('studio.lot.skipped') : termsLine(lot)}</>
  );
}

function StartedLot({
  lot,
  index,
  onRelist,
  children,
}: {
  lot: Lot;
  index: number;
  onRelist: (() => void) | undefined;
  children: ComponentChildren;
}): VNode {
  const { outcome, winner } = lot;
  return (
    <li class="queue-row" data-lot={lot.auction} data-status={lot.status}>
      <div class="queue-lot">
        <LotSummary lot={lot}>
          {winner ? (
            <>
              <b class="queue-sold">{money(lot.price ?? 0, lot.currency)}</b> ·{' '}
              {lot.winner_name ?? personName(winner, undefined)}
            </>
          ) : outcome ? (
            t(`outcome.${outcome}`)
          ) : (
            termsLine(lot)
          )}
        </LotSummary>
      </div>
      {!outcome && <span class="badge live">{t('phase.live')}</span>}
      {outcome && lot.relisted_as && <span class="badge">{t('studio.lot.relisted')}</span>}
      {outcome && !lot.relisted_as && onRelist && (
        <GuardedButton
          meaning={index}
          class="button small soft"
          aria-label={`${t('studio.again')}: ${lot.title}`}
          data-action="relist"
          onClick={onRelist}
        >
          {t('studio.again')}
        </GuardedButton>
      )}
      {children}
    </li>
  );
}
