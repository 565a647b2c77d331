/** The replays and the sale record of an auction or show that is over. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Auction, Receipt, Tape } from '../../core/types';
import { money, t, when } from '../../i18n';
import { getReceipt } from '../../net/api';
import { type Found, play, whole } from '../../net/replay';
import { useSingleAction } from '../../state/action';
import type { Channel } from '../../state/channel';
import { Play } from '../icons';
import { ErrorLine } from '../kit/states';
import { personName } from '../log';

export interface Watched {
  tape: Tape;
  what: 'sale' | 'all';
}

/** The replays that the edge has pushed. */
export function useRecordings(room: Channel): Found | undefined {
  const ended = room.ended.value;
  return useMemo(
    () =>
      ended && {
        clip: ended.clip && whole(ended.edge, ended.clip),
        recordings: ended.recordings.map((recording) => whole(ended.edge, recording)),
      },
    [ended],
  );
}

export function ReplayButtons({
  found,
  watched,
  onWatch,
}: {
  found: Found | undefined;
  watched: Watched | undefined;
  onWatch: (what: Watched) => void;
}): VNode | null {
  const clip = found?.clip;
  const parts = found?.recordings ?? [];
  if (!clip && parts.length === 0) return null;
  const button = (tape: Tape, what: Watched['what'], label: string) => (
    <button
      key={tape.playlist}
      type="button"
      class="chip"
      data-testid={`watch-${what}`}
      aria-pressed={watched?.tape.playlist === tape.playlist}
      onClick={() => onWatch({ tape, what })}
    >
      <Play />
      {label}
    </button>
  );
  return (
    <div
      class="lever-row replay"
      role="group"
      aria-label={t('replay.title')}
      data-testid="replay"
      data-clip={clip ? (clip.complete ? 'whole' : 'part') : 'none'}
    >
      {clip && button(clip, 'sale', t('replay.sale'))}
      {parts.map((part, n) =>
        button(part, 'all', parts.length === 1 ? t('replay.all') : t('replay.part', { n: n + 1 })),
      )}
      {parts.some((part) => part.state === 'broken_off') && <p class="hint">{t('replay.broken')}</p>}
    </div>
  );
}

/** The winner and the seller get the record at once. An audience would ask all together, so it gets a button. */
export function SaleRecord({
  auction,
  found,
  me,
}: {
  auction: Auction;
  found: Found | undefined;
  me: string | undefined;
}): VNode {
  const [fetched, setFetched] = useState<Receipt>();
  const { isBusy, problem, run } = useSingleAction();
  const load = () => run(async () => setFetched(await getReceipt(auction.id, auction.seq)));
  const isParty = me !== undefined && (me === auction.seller || me === auction.leader);
  useEffect(() => void (isParty && load()), [isParty]);
  // The clip completes a few seconds after the close.
  const receipt = useMemo(() => fetched && { ...fetched, ...(found?.clip && { clip: found.clip }) }, [found, fetched]);
  if (receipt) return <SaleFacts id={auction.id} receipt={receipt} me={me} />;
  return (
    <section class="room-section">
      <button type="button" class="link" data-testid="show-receipt" aria-disabled={isBusy} onClick={load}>
        {t('receipt.show')}
      </button>
      <ErrorLine problem={problem} />
    </section>
  );
}

function SaleFacts({ id, receipt, me }: { id: string; receipt: Receipt; me: string | undefined }): VNode {
  const file = useMemo(
    () => URL.createObjectURL(new Blob([JSON.stringify(receipt, undefined, 2)], { type: 'application/json' })),
    [receipt],
  );
  useEffect(() => () => URL.revokeObjectURL(file), [file]);
  return (
    <section class="room-section">
      <h2>{t('receipt.title')}</h2>
      <dl class="facts money" data-testid="receipt">
        <dt>{t('receipt.price')}</dt>
        <dd>{money(receipt.price, receipt.currency)}</dd>
        <dt>{t('receipt.winner')}</dt>
        <dd>{personName(receipt.winner, me)}</dd>
        {receipt.clip && (
          <>
            <dt>{t('receipt.when')}</dt>
            <dd>{when(receipt.clip.sold_at_ms)}</dd>
          </>
        )}
        <dt>{t('receipt.bids')}</dt>
        <dd>
          {receipt.bids
            .slice(-3)
            .map((bid) => money(bid.price, receipt.currency))
            .join(' → ')}
        </dd>
      </dl>
      <a class="link" href={file} download={`receipt-${id}.json`}>
        {t('receipt.file')}
      </a>
      {receipt.clip?.file && (
        <a class="link" href={receipt.clip.file} download={`sale-${id}.mp4`}>
          {t('replay.file')}
        </a>
      )}
    </section>
  );
}

/** A recording in the place of the live picture. */
export function Player({ watched, title }: { watched: Watched; title: string }) {
  const video = useRef<HTMLVideoElement>(null);
  const [failed, setFailed] = useState(false);
  const { tape, what } = watched;
  useEffect(() => (video.current ? play(video.current, tape, () => setFailed(true)) : undefined), [tape]);
  return (
    <div class="video player" data-testid="player" data-what={what} data-failed={failed}>
      <video ref={video} controls playsInline aria-label={t('replay.label', { title })} />
      {failed && (
        <div class="veil">
          <p class="veil-status" role="status">
            {tape.file ? (
              <>
                {t('replay.cant')}{' '}
                <a href={tape.file} download>
                  {t('replay.file')}
                </a>
              </>
            ) : (
              t('replay.gone')
            )}
          </p>
        </div>
      )}
    </div>
  );
}
