/** The live studio of a stand-alone auction. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { OwnAuction } from '../../core/draft';
import { href } from '../../core/routes';
import type { Auction } from '../../core/types';
import { t, when } from '../../i18n';
import { listShownMedia } from '../../net/api';
import { command, deleteAuction, getOwnAuction } from '../../net/listings';
import { showOfLot } from '../../net/studio';
import type { Broadcaster } from '../../net/whip';
import Missing from '../../pages/missing';
import { useAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { go, navigate } from '../../state/navigation';
import { Room } from '../../state/room';
import { uploads } from '../../state/uploads';
import { Bidders, useRequestCount } from '../admission';
import { Again } from '../again';
import { Cover, coverOf } from '../cover';
import { Calendar, Edit } from '../icons';
import { Confirm } from '../kit/dialog';
import { ErrorLine } from '../kit/states';
import { BidLog } from '../log';
import { OrderCard } from '../order';
import { SetupReminder } from '../payments/checklist';
import { CameraStage, isPublishing, useBroadcaster } from './camera';
import { CancelButton, Commission, LotResult, RunningLot, UpcomingLot } from './desk';
import { ListingEditor } from './editors';
import { Loading, NotYours, Stats, StudioFrame, totalViewers } from './frame';
import { MediaEditor } from './media';
import { RemoveBid } from './removebid';
import { ReserveOf } from './reserve';
import { ScheduleDialog } from './schedule';
import { StartButton } from './start';

/** The receipt's video clip runs for 3 s past the close. */
const STOP_AFTER_CLOSE_MS = 5_000;
const COVER_POLL_MS = 3_000;

/** A lot is run from its show's studio until the show ends. */
function useShowRedirect(id: string): void {
  useEffect(() => {
    const abort = new AbortController();
    // A stand-alone auction gets a 404.
    showOfLot(id, abort.signal).then(
      (show) => show.phase !== 'ended' && navigate(href({ page: 'studioShow', id: show.id }), { replace: true }),
      () => undefined,
    );
    return () => abort.abort();
  }, [id]);
}

export function AuctionStudio({ id }: { id: string }): VNode {
  const room = useMemo(() => new Room(id, 'seller'), [id]);
  useEffect(() => () => room.end(), [room]);
  useShowRedirect(id);
  const broadcaster = useBroadcaster(id, room.moves.value);
  const auction = room.auction.value;
  const requests = useRequestCount(auction);
  const isOver = auction?.phase === 'closed';
  useEffect(() => {
    if (!isOver) return undefined;
    const timer = setTimeout(broadcaster.stop, STOP_AFTER_CLOSE_MS);
    return () => clearTimeout(timer);
  }, [broadcaster, isOver]);
  if (!auction) return room.missing.value ? <Missing /> : <Loading />;
  if (room.me.value?.id !== auction.seller) return <NotYours />;
  const { phase, title } = auction;
  const isPrivate = phase === 'draft';
  const audience = t(
    isPrivate
      ? 'studio.audience.draft'
      : isOver
        ? 'studio.audience.closed'
        : auction.stream
          ? 'studio.audience.public'
          : 'studio.audience.noVideo',
  );
  const hasUploadError = uploads.value.some(({ owner, problem }) => owner === id && problem);
  return (
    <StudioFrame
      room={room}
      title={title}
      publicPath={isPrivate ? undefined : href({ page: 'room', id })}
      isBroadcasting={!isOver && isPublishing(broadcaster.onAir.value)}
      data={{ 'data-phase': phase, 'data-stream': auction.stream ? 'up' : 'down', 'data-bids': auction.bids }}
      camera={
        <CameraStage
          id={id}
          title={title}
          broadcaster={broadcaster}
          hasStream={auction.stream != null}
          isOver={isOver}
          isPrivate={isPrivate}
          audience={audience}
        />
      }
      panel={{ title: t('room.details'), count: requests, content: <Details room={room} auction={auction} /> }}
    >
      {hasUploadError && <ErrorLine text={t('goods.failed')} />}
      {isOver ? (
        <Closed auction={auction} />
      ) : phase === 'live' || phase === 'paused' ? (
        <RunningLot room={room} auction={auction} />
      ) : (
        <BeforeStart room={room} auction={auction} broadcaster={broadcaster} />
      )}
    </StudioFrame>
  );
}

function Details({ room, auction }: { room: Room; auction: Auction }): VNode {
  const { events } = room.feed.value;
  const newest = events.at(-1)?.ct ?? 0;
  const bidsPerMinute = events.filter(({ ty, ct }) => ty === 'bid' && newest - ct < 60_000).length;
  return (
    <>
      <Stats
        items={[
          { label: t('studio.came'), value: totalViewers(room), testId: 'came' },
          { label: t('studio.bids'), value: auction.bids },
          { label: t('studio.bidsPerMin'), value: bidsPerMinute },
        ]}
      />
      <Commission lot={auction} />
      <Bidders auction={auction} seller={auction.seller} />
      <RemoveBid auction={auction} />
      <section class="field">
        <h2>{t('gallery.title')}</h2>
        <MediaEditor owner={auction.id} canAdd={auction.phase !== 'closed'} />
      </section>
      <BidLog auction={auction} events={events} me={auction.seller} />
    </>
  );
}

function BeforeStart({
  room,
  auction,
  broadcaster,
}: {
  room: Room;
  auction: Auction;
  broadcaster: Broadcaster;
}): VNode {
  const [dialog, setDialog] = useState<OwnAuction | 'schedule' | 'delete' | undefined>(undefined);
  const action = useAction();
  const { id, start_at_ms: startAtMs } = auction;
  const { data: media = [] } = usePolling(COVER_POLL_MS, (signal) => listShownMedia(id, signal), [id]);
  const close = () => setDialog(undefined);
  const remove = async () => {
    close();
    await deleteAuction(id, auction.version);
    broadcaster.stop();
    go({ page: 'studio' });
  };
  return (
    <>
      <SetupReminder currency={auction.currency} />
      <div class="desk-next">
        <UpcomingLot
          lot={auction}
          label={startAtMs == null ? t('studio.status.draft') : t('room.startsAt', { when: when(startAtMs) })}
          cover={<Cover id={id} known={coverOf(media) ?? null} />}
          reserve={<ReserveOf id={id} currency={auction.currency} revision={auction.version} />}
        />
        <StartButton
          lot={auction}
          label={t('studio.start')}
          testId="start"
          disabled={action.isBusy}
          broadcaster={broadcaster}
          hasStream={auction.stream != null}
          onStart={() => action.run(() => command(id, 'start'))}
        />
      </div>
      <ErrorLine problem={action.problem} />
      <div class="lever-row">
        <button
          type="button"
          class="button soft"
          data-testid="edit"
          onClick={() => action.run(async () => setDialog(await getOwnAuction(id)))}
        >
          <Edit />
          {t('studio.editShort')}
        </button>
        <button type="button" class="button soft" data-testid="schedule" onClick={() => setDialog('schedule')}>
          <Calendar />
          {t('studio.scheduleGo')}
        </button>
        {auction.phase === 'draft' ? (
          <button type="button" class="button ghost-danger" data-testid="delete" onClick={() => setDialog('delete')}>
            {t('studio.delete')}
          </button>
        ) : (
          <CancelButton id={id} action={action} />
        )}
      </div>
      {typeof dialog === 'object' && (
        <ListingEditor auction={dialog} onSaved={(saved) => room.changed(saved)} onClose={close} />
      )}
      {dialog === 'schedule' && <ScheduleDialog auction={auction} onClose={close} />}
      {dialog === 'delete' && (
        <Confirm
          danger
          title={t('studio.deleteTitle')}
          text={t('studio.deleteText')}
          yes={t('studio.delete')}
          onYes={() => action.run(remove)}
          onNo={close}
        />
      )}
    </>
  );
}

function Closed({ auction }: { auction: Auction }): VNode {
  const { id, outcome, cancel_reason: why } = auction;
  return (
    <>
      <LotResult
        outcome={outcome ?? 'unsold'}
        winner={auction.leader}
        price={auction.price}
        currency={auction.currency}
        detail={
          why ? (
            <p data-testid="why">{why}</p>
          ) : (
            outcome === 'unsold' && <ReserveOf id={id} currency={auction.currency} />
          )
        }
      />
      {outcome === 'sold' ? <OrderCard auction={id} hat="seller" /> : <Again id={id} />}
    </>
  );
}
