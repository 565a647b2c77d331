/** What is left of an auction that is over: the moment of the sale, the whole show, and the receipt. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { formatMoney } from '../core/money';
import type { Auction, Receipt, Tape } from '../core/types';
import { locale, t, when } from '../i18n';
import { type Found, find, play } from '../net/replay';
import { personName } from './log';

export interface Watched { tape: Tape; what: 'sale' | 'all' }

/** A recording's last pieces come some seconds after the close: it is looked again until then, or until nothing came. */
const LOOK_MS = 3_000;
const LOOKS = 8;

function useFound(auction: Auction): Found | undefined {
  const [found, setFound] = useState<Found>();
  useEffect(() => {
    const ended = new AbortController();
    let timer = 0;
    const look = async (left: number): Promise<void> => {
      const now = await find(auction.id, auction.seq, ended.signal);
      if (ended.signal.aborted) return;
      setFound(now);
      const settled = auction.outcome === 'sold' ? now.receipt?.clip?.whole === true : now.recordings.length > 0;
      if (!settled && left > 0 && (auction.stream || now.recordings.length > 0)) timer = window.setTimeout(() => void look(left - 1), LOOK_MS);
    };
    void look(LOOKS);
    return () => {
      ended.abort();
      window.clearTimeout(timer);
    };
  }, [auction.id, auction.seq]);
  return found;
}

export function Replay({ auction, me, watched, watch }: { auction: Auction; me: string | undefined; watched: Watched | undefined; watch: (what: Watched) => void }) {
  const found = useFound(auction);
  if (!found || (!found.receipt && found.recordings.length === 0)) return null;
  const clip = found.receipt?.clip;
  const parts = found.recordings;
  const way = (tape: Tape, what: Watched['what'], words: string) => (
    <button type="button" class="button soft" data-testid={`watch-${what}`} aria-pressed={watched?.tape.playlist === tape.playlist} onClick={() => watch({ tape, what })}>{words}</button>
  );
  return (
    <section class="panel replay" aria-labelledby="replay-title" data-testid="replay" data-clip={clip ? (clip.whole ? 'whole' : 'part') : 'none'}>
      {(clip || parts.length > 0) && (
        <>
          <h2 id="replay-title">{t('replay.title')}</h2>
          <div class="replay-ways">
            {clip && way(clip, 'sale', t('replay.sale'))}
            {parts.map((part, n) => way(part, 'all', parts.length === 1 ? t('replay.all') : t('replay.part', { n: n + 1 })))}
          </div>
          {parts.some((part) => part.state === 'broken_off') && <p class="small">{t('replay.broken')}</p>}
        </>
      )}
      {found.receipt && <ReceiptView auction={auction} receipt={found.receipt} me={me} />}
    </section>
  );
}

function ReceiptView({ auction, receipt, me }: { auction: Auction; receipt: Receipt; me: string | undefined }) {
  const money = (amount: number) => formatMoney(amount, receipt.currency, locale.value);
  const paper = useMemo(() => URL.createObjectURL(new Blob([JSON.stringify(receipt, undefined, 2)], { type: 'application/json' })), [receipt]);
  useEffect(() => () => URL.revokeObjectURL(paper), [paper]);
  return (
    <>
      <h2 id={receipt.clip ? undefined : 'replay-title'}>{t('receipt.title')}</h2>
      <dl class="receipt" data-testid="receipt">
        <dt>{t('receipt.price')}</dt><dd>{money(receipt.price)}</dd>
        <dt>{t('receipt.winner')}</dt><dd>{personName(receipt.winner, me)}</dd>
        {receipt.clip && <><dt>{t('receipt.when')}</dt><dd>{when(receipt.clip.sold_at_ms)}</dd></>}
        <dt>{t('receipt.bids')}</dt><dd>{receipt.bids.slice(-3).map((bid) => money(bid.price)).join(' → ')}</dd>
        <dt>{t('receipt.proof')}</dt><dd class="proof">{receipt.close.h}</dd>
      </dl>
      <p class="replay-ways">
        <a href={paper} download={`receipt-${auction.id}.json`}>{t('receipt.file')}</a>
        {receipt.clip?.file && <a href={receipt.clip.file} download={`sale-${auction.id}.mp4`}>{t('replay.file')}</a>}
      </p>
    </>
  );
}

/** A recording in the place of the live picture. */
export function Player({ watched, title }: { watched: Watched; title: string }) {
  const video = useRef<HTMLVideoElement>(null);
  const [failed, setFailed] = useState(false);
  const { tape, what } = watched;
  useEffect(() => (video.current ? play(video.current, tape, () => setFailed(true)) : undefined), [tape]);
  return (
    <div class="video" data-testid="player" data-what={what} data-failed={failed}>
      <video ref={video} controls autoPlay playsInline aria-label={t('replay.label', { title })} />
      {failed && (
        <div class="veil"><p role="status">{tape.file ? <>{t('replay.cant')} <a href={tape.file} download>{t('replay.file')}</a></> : t('replay.gone')}</p></div>
      )}
    </div>
  );
}
