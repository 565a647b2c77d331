/** A show's waiting lots, which the seller searches, reorders, edits and starts. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { OwnAuction } from '../../core/draft';
import { searchLots } from '../../core/lotsearch';
import type { Lot, Show } from '../../core/show';
import { t } from '../../i18n';
import { getOwnAuction } from '../../net/listings';
import { changeLot, countPreBids } from '../../net/studio';
import { useAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { useReserves } from '../../state/reserves';
import type { ShowRoom } from '../../state/show';
import { LotSearch, NoMatch } from '../kit/lotsearch';
import { ErrorLine } from '../kit/states';
import { AddLotDialog } from './addlot';
import { BulkActions } from './lots/bulk';
import { LotEditor } from './lots/editor';
import { orderError, useReordering } from './lots/reorder';
import { LotControls } from './lots/row';
import { RunNowDialog } from './lots/runnow';
import { searchStarted, StartedLot } from './lots/sold';
import { LotSummary, WaitingNote } from './lots/summary';

/** The show's feed is public, so it does not carry the counts. */
const PRE_BIDS_POLL_MS = 10_000;

type OpenDialog = { name: 'edit' | 'duplicate'; lot: Lot; auction: OwnAuction } | { name: 'run'; lot: Lot };

/** `canRun` offers to start any lot now. */
export function LotQueue({ room, show, canRun = false }: { room: ShowRoom; show: Show; canRun?: boolean }): VNode {
  const action = useAction();
  const order = useReordering(room, show, action);
  const [query, setQuery] = useState('');
  const [selection, select] = useState<readonly string[] | undefined>(undefined);
  const [open, setOpen] = useState<OpenDialog | undefined>(undefined);
  const { data: preBids = {}, reload: recount } = usePolling(
    PRE_BIDS_POLL_MS,
    (signal) => countPreBids(show.id, { signal }),
    [show.id],
  );
  const reserves = useReserves(show);
  const { waiting } = order;
  const [shown, started] = [searchLots(waiting, query), searchStarted(show, query)];
  const isSearching = query.trim() !== '';
  const selected = waiting.filter(({ auction }) => selection?.includes(auction));
  // Another tab can start or remove the lot while its dialog is open.
  const stillWaiting = waiting.find(({ auction }) => auction === open?.lot.auction);
  const close = () => {
    setOpen(undefined);
    select(undefined);
    recount();
    reserves.reload();
  };
  const edit = (lot: Lot) =>
    action.run(async () => setOpen({ name: 'edit', lot, auction: await getOwnAuction(lot.auction) }));
  const checkbox = (lots: Lot[]) => {
    const ids = lots.map(({ auction }) => auction);
    const isChecked = ids.length > 0 && ids.every((id) => selection?.includes(id));
    const toggle = () => select((old = []) => (isChecked ? old.filter((id) => !ids.includes(id)) : [...old, ...ids]));
    return <input type="checkbox" checked={isChecked} onChange={toggle} />;
  };
  return (
    <div class="queue" data-testid="queue">
      {(show.lots.length > 1 || isSearching || selection) && (
        <div class="queue-tools">
          <LotSearch query={query} onInput={setQuery} />
          <button
            type="button"
            class="button small ghost"
            data-testid="select-lots"
            onClick={() => select(selection ? undefined : [])}
          >
            {t(selection ? 'ui.cancel' : 'studio.bulk.select')}
          </button>
          {selection && (
            <>
              <BulkActions room={room} show={show} lots={selected} onDone={close} />
              <label class="check" data-testid="select-all">
                {checkbox(shown)}
                {t('studio.bulk.all', { n: shown.length })}
              </label>
              <span class="hint" role="status">
                {t('studio.bulk.selected', { n: selected.length })}
              </span>
            </>
          )}
        </div>
      )}
      <ErrorLine text={orderError(action)} />
      {shown.length + started.length === 0 && (isSearching ? <NoMatch /> : <p class="empty">{t('studio.lot.none')}</p>)}
      <ol ref={order.list} data-testid="waiting">
        {shown.map((lot, index) => {
          const { auction: id } = lot;
          const summary = (
            <LotSummary lot={lot} preBids={preBids[id]} reserve={reserves.data?.[id]}>
              <WaitingNote lot={lot} />
            </LotSummary>
          );
          return (
            <li
              key={id}
              class={order.dragged === id ? 'queue-row dragged' : 'queue-row'}
              data-lot={id}
              data-status={lot.status}
            >
              {selection ? (
                <label class="queue-lot">
                  {checkbox([lot])}
                  {summary}
                </label>
              ) : (
                <LotControls
                  {...{ lot, index, isSearching, order }}
                  onEdit={() => edit(lot)}
                  onRequeue={() => action.run(async () => room.changed(await changeLot(show.id, id, 'requeue')))}
                  onRun={canRun ? () => setOpen({ name: 'run', lot }) : undefined}
                >
                  {summary}
                </LotControls>
              )}
            </li>
          );
        })}
      </ol>
      {started.length > 0 && (
        <>
          <h2>{t('studio.lot.results')}</h2>
          <ol>
            {started.map((lot, index) => (
              <StartedLot key={lot.auction} lot={lot} index={index} reserve={reserves.data?.[lot.auction]} />
            ))}
          </ol>
        </>
      )}
      {open?.name === 'edit' && (
        <LotEditor
          room={room}
          show={show}
          lot={stillWaiting ?? open.lot}
          isWaiting={stillWaiting !== undefined}
          auction={open.auction}
          preBids={preBids[open.lot.auction] ?? 0}
          onDuplicate={() => setOpen({ ...open, name: 'duplicate' })}
          onClose={close}
        />
      )}
      {open?.name === 'duplicate' && <AddLotDialog room={room} show={show} original={open.auction} onClose={close} />}
      {open?.name === 'run' && <RunNowDialog room={room} lot={stillWaiting ?? open.lot} onClose={close} />}
    </div>
  );
}
