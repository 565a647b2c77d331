/** The live studio of a show. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { href } from '../../core/routes';
import { lastClosed, lotNumber, type Show, upcoming } from '../../core/show';
import { type Key, t, tn, withStrings } from '../../i18n';
import { changeLot, countPreBids, endShow, startNextLot } from '../../net/studio';
import type { Broadcaster } from '../../net/whip';
import Missing from '../../pages/missing';
import { useAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { salesText, type ShowSales, useShowSales } from '../../state/recap';
import { ShowRoom } from '../../state/show';
import { Bidders, useRequestCount } from '../admission';
import { Cover } from '../cover';
import { Edit, Plus } from '../icons';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { lazy } from '../kit/lazy';
import { ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import { BidLog } from '../log';
import { SetupReminder } from '../payments/checklist';
import { AddLotDialog } from './addlot';
import { CameraStage, isPublishing, useBroadcaster } from './camera';
import { Commission, LotResult, RunningLot, UpcomingLot } from './desk';
import { Loading, NotYours, Stats, StudioFrame, totalViewers } from './frame';
import { AdjustButton } from './lots/runnow';
import { SoldLots } from './lots/sold';
import { LotQueue } from './queue';
import { RehearsalNote } from './rehearsal';
import { RemoveBid } from './removebid';
import { ReserveOf } from './reserve';
import { ShowEditor } from './showeditor';
import { StartButton } from './start';

interface ShowProps {
  room: ShowRoom;
  show: Show;
}

const PRE_BIDS_POLL_MS = 2_000;

const ShowRecapPage = lazy(
  async () => (await withStrings(import('../sales/recap'), 'orders', 'parcels')).ShowRecapPage,
);

function audienceOf({ rehearsal, phase, stream }: Show): Key {
  if (rehearsal) return 'studio.audience.rehearsal';
  if (phase === 'upcoming') return 'studio.audience.upcoming';
  return stream ? 'studio.audience.public' : 'studio.audience.noVideo';
}

export function ShowStudio({ id }: { id: string }): VNode {
  const room = useMemo(() => new ShowRoom(id, 'seller'), [id]);
  useEffect(() => () => room.end(), [room]);
  const broadcaster = useBroadcaster(id, room.moves.value);
  const [isAdding, setIsAdding] = useState(false);
  const reported = room.show.value;
  const isOver = reported?.phase === 'ended';
  const sales = useShowSales(isOver || reported?.seller !== room.me.value?.id ? undefined : reported);
  const show = reported && (isOver ? reported : { ...reported, lots: sales.lots });
  const lot = room.lot.value;
  const running = lot?.id === show?.current ? lot?.auction.value : undefined;
  const requests = useRequestCount(running);
  useEffect(() => {
    if (isOver) broadcaster.stop();
  }, [broadcaster, isOver]);
  if (!show) return room.missing.value ? <Missing /> : <Loading />;
  if (room.me.value?.id !== show.seller) return <NotYours />;
  if (isOver) return <ShowRecapPage show={show} viewers={totalViewers(room)} />;
  const add = () => setIsAdding(true);
  return (
    <StudioFrame
      room={room}
      back={
        show.phase === 'upcoming' && !show.rehearsal
          ? { path: href({ page: 'prepare', id }), label: t('prepare.title') }
          : undefined
      }
      title={show.title}
      publicPath={href({ page: 'show', id })}
      isBroadcasting={isPublishing(broadcaster.onAir.value)}
      data={{
        'data-show': show.phase,
        'data-lot': show.current ?? undefined,
        'data-phase': running?.phase,
        'data-bids': running?.bids,
        'data-stream': show.stream ? 'up' : 'down',
      }}
      headerAction={<EndShow room={room} show={show} />}
      camera={
        <CameraStage
          id={id}
          title={show.title}
          broadcaster={broadcaster}
          hasStream={show.stream != null}
          isOver={false}
          isPrivate={false}
          audience={t(audienceOf(show))}
        />
      }
      panel={{
        title: t('show.lots'),
        count: upcoming(show).length,
        content: <Panel room={room} show={show} sales={sales} onAdd={add} />,
      }}
    >
      <RehearsalNote show={show} />
      {requests > 0 && (
        <p class="banner" role="status">
          {tn('studio.requests', requests)}
        </p>
      )}
      {lot && running ? (
        <RunningLot
          key={lot.id}
          room={lot}
          auction={running}
          number={lotNumber(show, lot.id)}
          cover={show.lots.find(({ auction }) => auction === lot.id)?.cover ?? null}
        />
      ) : (
        <BetweenLots room={room} show={show} broadcaster={broadcaster} onAdd={add} />
      )}
      {isAdding && <AddLotDialog room={room} show={show} onClose={() => setIsAdding(false)} />}
    </StudioFrame>
  );
}

function BetweenLots({
  room,
  show,
  broadcaster,
  onAdd,
}: ShowProps & { broadcaster: Broadcaster; onAdd: () => void }): VNode {
  const action = useAction();
  const previous = lastClosed(show);
  const starting = show.lots.find(({ auction }) => auction === show.current);
  const next = starting ?? upcoming(show)[0];
  const update = (request: Promise<Show>) => request.then((changed) => room.changed(changed));
  return (
    <>
      {previous?.outcome && (
        <LotResult
          outcome={previous.outcome}
          winner={previous.winner}
          winnerName={previous.winner_name}
          price={previous.price ?? 0}
          currency={previous.currency}
          detail={
            <>
              <p class="truncate">{previous.title}</p>
              {previous.outcome === 'unsold' && <ReserveOf id={previous.auction} currency={previous.currency} />}
            </>
          }
        >
          {previous.outcome !== 'sold' && !previous.relisted_as && (
            <GuardedButton
              meaning={previous.auction}
              class="button small outline"
              disabled={action.isBusy}
              data-testid="relist-last"
              onClick={() => action.run(() => update(changeLot(show.id, previous.auction, 'relist')))}
            >
              {t('studio.again')}
            </GuardedButton>
          )}
        </LotResult>
      )}
      <ErrorLine problem={action.problem} />
      {next && !show.rehearsal && <SetupReminder currency={next.currency} />}
      <div class="desk-next">
        {next ? (
          <UpcomingLot
            lot={next}
            label={`${t('show.upNext')} · ${t('show.lot', { n: lotNumber(show, next.auction) ?? '' })}`}
            cover={<Cover id={next.auction} known={next.cover ?? null} />}
            action={<AdjustButton key={next.auction} room={room} lot={next} />}
          />
        ) : (
          <p class="muted">{t(previous ? 'studio.queueDone' : 'studio.queueEmpty')}</p>
        )}
        {next ? (
          <StartButton
            lot={{ id: next.auction, title: next.title }}
            label={t(show.last ? 'studio.startNext' : 'studio.startFirst')}
            testId="next-lot"
            disabled={action.isBusy || starting !== undefined}
            broadcaster={broadcaster}
            hasStream={show.stream != null}
            onStart={() => action.run(() => update(startNextLot(show)))}
          />
        ) : (
          <GuardedButton class="button big" data-testid="add-first" onClick={onAdd}>
            <Plus />
            {t('studio.addLot')}
          </GuardedButton>
        )}
      </div>
    </>
  );
}

function EndShow({ room, show }: ShowProps): VNode {
  const [isAsking, setIsAsking] = useState(false);
  const count = isAsking ? (signal: AbortSignal) => countPreBids(show.id, { signal }) : undefined;
  const { data: counts = {} } = usePolling(PRE_BIDS_POLL_MS, count, [isAsking]);
  const preBids = Object.values(counts).reduce((sum, one) => sum + one, 0);
  const action = useAction();
  return (
    <>
      <button type="button" class="button small outline" data-testid="end-show" onClick={() => setIsAsking(true)}>
        {t('studio.show.end')}
      </button>
      {isAsking && (
        <Confirm
          danger
          title={t('studio.show.endTitle')}
          text={t(show.rehearsal ? 'studio.rehearse.endText' : 'studio.show.endText')}
          yes={t('studio.show.end')}
          onYes={() => action.run(() => endShow(show.id).then((ended) => room.changed(ended)))}
          onNo={() => setIsAsking(false)}
        >
          {preBids > 0 && <WarningBanner text={tn('studio.show.endPreBids', preBids)} />}
          <ErrorLine problem={action.problem} />
        </Confirm>
      )}
    </>
  );
}

function Panel({ room, show, sales, onAdd }: ShowProps & { sales: ShowSales; onAdd: () => void }): VNode {
  const { sold, hasFailed } = sales;
  const [tab, setTab] = useState<'queue' | 'sold' | 'bids'>('queue');
  const [isEditing, setIsEditing] = useState(false);
  const lot = room.lot.value;
  const auction = lot?.auction.value;
  return (
    <>
      <Stats
        items={[
          { label: t('studio.sales'), value: salesText(sold ?? []) || '–', testId: 'sales' },
          { label: t('outcome.sold'), value: `${sold?.length ?? '–'}/${show.lots.length}` },
          { label: t('studio.came'), value: totalViewers(room), testId: 'came' },
        ]}
      />
      {hasFailed && <WarningBanner text={t('studio.salesFailed')} />}
      {auction && <Commission lot={auction} />}
      {auction?.approval && auction.phase !== 'closed' && <Bidders auction={auction} seller={show.seller} />}
      <div class="panel-tabs">
        <div class="tabs">
          {(['queue', 'sold', 'bids'] as const).map((name) => (
            <button key={name} type="button" aria-pressed={tab === name} data-tab={name} onClick={() => setTab(name)}>
              {t(`studio.tab.${name}`)}
            </button>
          ))}
        </div>
        <button
          type="button"
          class="icon-button"
          aria-label={t('studio.show.edit')}
          title={t('studio.show.edit')}
          data-testid="edit-show"
          onClick={() => setIsEditing(true)}
        >
          <Edit />
        </button>
        <button
          type="button"
          class="button small"
          aria-label={t('studio.addLot')}
          data-testid="add-lot"
          onClick={onAdd}
        >
          <Plus />
          {t('studio.add.one')}
        </button>
      </div>
      {tab === 'queue' && <LotQueue room={room} show={show} canRun={show.current == null} />}
      {tab === 'sold' && (sold || hasFailed ? <SoldLots room={room} show={show} /> : <SkeletonRows />)}
      {tab === 'bids' && (
        <>
          <Bidders auction={{ id: show.id, approval: false, currency: '', phase: 'live' }} seller={show.seller} />
          {auction && <RemoveBid auction={auction} />}
          {lot && auction ? (
            <BidLog key={lot.id} auction={auction} events={lot.feed.value.events} me={show.seller} />
          ) : (
            <p class="empty">{t('room.leader.none')}</p>
          )}
        </>
      )}
      {isEditing && (
        <ShowEditor show={show} hasCover onSaved={(saved) => room.changed(saved)} onClose={() => setIsEditing(false)} />
      )}
    </>
  );
}
