/** The seller's console of one auction: the video out, the clock's levers, and what the room does. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { go } from '../app';
import { formatLeft } from '../core/countdown';
import type { Auction, Problem } from '../core/types';
import { locale, reason, t, when } from '../i18n';
import { command, deleteAuction, editAuction, problemOf, schedule, type SellerVerb } from '../net/api';
import { Broadcaster, type Source } from '../net/whip';
import Missing from '../pages/missing';
import { Room } from '../state/room';
import { Bidders } from './admission';
import { Again } from './again';
import { AuctionForm } from './auctionform';
import { Outcome, PriceView } from './bidpanel';
import { Ask } from './ask';
import { AskCancel } from './askcancel';
import { Chat } from './chat';
import { CountdownView } from './countdown';
import { Encoder, EncoderWarnings } from './encoder';
import { Goods } from './goods';
import { Camera, Card, Eye, Gavel, Screen } from './icons';
import { LinkState } from './link';
import { BidLog } from './log';
import { OrderCard } from './order';

const EXTEND_MS = 30_000;

export function Console({ id }: { id: string }) {
  const room = useMemo(() => new Room(id, 'seller'), [id]);
  useEffect(() => () => room.end(), [room]);
  const auction = room.auction.value;
  const me = room.me.value;
  // As it was when the form opened: what is saved replaces that, and nothing newer.
  const [editing, setEditing] = useState<Auction | undefined>(undefined);
  if (room.missing.value && !auction) return <Missing />;
  if (!auction) return <p class="loading" role="status"><span class="spinner" aria-hidden="true" />{t('room.loading')}…</p>;
  if (me?.id !== auction.seller) return <p class="banner warn" role="status">{t('studio.notYours')}</p>;
  const mayChange = auction.phase === 'draft' || auction.phase === 'scheduled';
  // A start time makes a new version, too, but changes nothing that stands in an open form.
  const scheduled = ({ version }: Auction) => setEditing((first) => (first?.version === version - 1 ? { ...first, version } : first));
  return (
    <div class="console" data-testid="console" data-phase={auction.phase} data-stream={auction.stream ? 'up' : 'down'} data-bids={auction.bids}>
      <h1 tabIndex={-1} class="console-title">{auction.title}</h1>
      <div class="console-air"><OnAir auction={auction} moves={room.moves.value} /></div>
      <div class="console-log"><BidLog auction={auction} events={room.feed.value.events} me={me.id} /></div>
      <div class="console-side">
        <div class="panel desk-panel">
          <CountdownView room={room} />
          {auction.phase === 'closed' ? <Outcome auction={auction} me={me.id} /> : <PriceView room={room} auction={auction} />}
          {auction.outcome === 'sold' && <OrderCard auction={auction.id} hat="seller" />}
          <Levers auction={auction} onSchedule={scheduled} />
          {mayChange && <button type="button" class="button soft" data-testid="edit" aria-expanded={editing !== undefined} onClick={() => setEditing(editing ? undefined : auction)}>{t(editing ? 'studio.editNo' : 'studio.edit')}</button>}
          {auction.phase === 'closed' && auction.outcome !== 'sold' && <Again id={id} known={auction} />}
        </div>
        {mayChange && editing && (
          <AuctionForm title="studio.edit" send="studio.save" first={editing} onSend={async (draft) => {
            room.changed(await editAuction(id, editing.version, { ...draft, again_of: editing.again_of ?? null }));
            setEditing(undefined);
          }} />
        )}
        <Goods auction={auction.id} over={auction.phase === 'closed'} />
        <Figures room={room} auction={auction} />
        <Bidders auction={auction} />
        <Chat room={room} />
      </div>
    </div>
  );
}

function OnAir({ auction, moves }: { auction: Auction; moves: number }) {
  const air = useMemo(() => new Broadcaster(auction.id), [auction.id]);
  const [source, setSource] = useState<Source>('camera');
  const video = useRef<HTMLVideoElement>(null);
  useEffect(() => () => air.end(), [air]);
  useEffect(() => {
    if (moves > 0) void air.move();
  }, [air, moves]);
  const preview = air.preview.value;
  useEffect(() => {
    if (video.current) video.current.srcObject = preview ?? null;
  }, [preview]);
  const state = air.onAir.value;
  const on = !['off', 'denied', 'insecure', 'noScreen', 'refused'].includes(state);
  const over = auction.phase === 'closed';
  const words = state === 'refused' ? t('studio.air.refused', { why: reason(air.code.value) }) : t(`studio.air.${state}`);
  const stats = air.stats.value;
  return (
    <section class="panel air" aria-labelledby="air-title" data-testid="air" data-air={state}>
      <h2 id="air-title">{t('studio.air')}</h2>
      <div class="video preview">
        <video ref={video} autoPlay playsInline muted aria-label={t('studio.air')} />
        {!preview && <div class="veil"><p>{t('studio.air.off')}</p></div>}
        {state === 'live' && <span class="badge live on-video"><span class="live-dot" aria-hidden="true" />{t('studio.air.live')}</span>}
      </div>
      <p class={`air-state air-${state}`} role="status">{words}{state === 'live' && stats && <span class="faint money"> · {t('studio.airStats', { w: stats.width, h: stats.height, fps: stats.fps, kbps: stats.kbps })}</span>}</p>
      <div class="air-tools">
        <div class="segments" role="group" aria-label={t('studio.air')}>
          {([['camera', Camera], ['screen', Screen], ['test', Card]] as const).map(([kind, Icon]) => (
            <button key={kind} type="button" aria-pressed={source === kind} disabled={on} onClick={() => setSource(kind)} data-source={kind}><Icon />{t(`studio.source.${kind}`)}</button>
          ))}
        </div>
        {on ? <button type="button" class="button danger" onClick={air.stop}>{t('studio.offAir')}</button>
          : <button type="button" class="button" disabled={over} onClick={() => void air.start(source, auction.title)} data-testid="go-live">{t('studio.goLive')}</button>}
      </div>
      {!over && !on && auction.stream && <EncoderWarnings id={auction.id} />}
      {!over && <Encoder id={auction.id} />}
    </section>
  );
}

function Levers({ auction, onSchedule }: { auction: Auction; onSchedule: (now: Auction) => void }) {
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const [busy, setBusy] = useState(false);
  const [asking, setAsking] = useState<'delete' | 'cancel' | undefined>(undefined);
  const run = async (work: () => Promise<unknown>) => {
    setBusy(true);
    setProblem(undefined);
    try {
      await work();
    } catch (caught) {
      setProblem(problemOf(caught));
    }
    setBusy(false);
  };
  const verb = (name: SellerVerb, body: Record<string, unknown> = {}) => run(() => command(auction.id, name, body));
  const { phase } = auction;
  const before = phase === 'draft' || phase === 'scheduled';
  const end = phase === 'draft' ? 'delete' : 'cancel';
  // It may have begun while it was asked: then that is another question.
  const asked = phase !== 'closed' && asking === end ? asking : undefined;
  const remove = async () => {
    await deleteAuction(auction.id);
    go({ page: 'studio' });
  };
  return (
    <section class="levers" aria-label={t('studio.clock')}>
      {before && (
        <>
          <button type="button" class="button big" disabled={busy} onClick={() => void verb('start')} data-testid="start"><Gavel />{t('studio.start')}</button>
          <p class="hint">{t('studio.startHint', { left: formatLeft(auction.duration_ms) })}</p>
          <Schedule auction={auction} busy={busy} onGo={(at) => void run(() => schedule(auction.id, at).then(onSchedule))} />
        </>
      )}
      <div class="lever-row">
        {phase === 'live' && <button type="button" class="button soft" disabled={busy} data-verb="pause" onClick={() => void verb('pause')}>{t('studio.pause')}</button>}
        {phase === 'paused' && auction.frozen && <p class="banner warn" role="status">{t('reason.frozen')}</p>}
        {phase === 'paused' && !auction.frozen && <button type="button" class="button" disabled={busy} onClick={() => void verb('resume')}>{t('studio.resume')}</button>}
        {phase === 'live' && <button type="button" class="button soft" data-again disabled={busy} onClick={() => void verb('extend', { ms: EXTEND_MS })}>{t('studio.extend')}</button>}
        {phase !== 'closed' && !asked && <button type="button" class="button ghost-danger" disabled={busy} data-testid={end} onClick={() => setAsking(end)}>{t(`studio.${end}`)}</button>}
      </div>
      {asked === 'delete' && <Ask text={t('studio.deleteAsk')} yes={t('studio.deleteYes')} no={t('studio.deleteNo')} onNo={() => setAsking(undefined)} onYes={() => {
        setAsking(undefined);
        void run(remove);
      }} />}
      {asked === 'cancel' && <AskCancel onNo={() => setAsking(undefined)} onYes={(why) => {
        setAsking(undefined);
        void verb('cancel', { reason: why });
      }} />}
      {problem && <p class="banner warn" role="alert">{reason(problem.code, problem)}</p>}
      <p class="share"><span>{t('studio.share')}</span> <a href={`/a/${auction.id}`} target="_blank" rel="noopener">{`${location.origin}/a/${auction.id}`}</a></p>
    </section>
  );
}

function Schedule({ auction, busy, onGo }: { auction: Auction; busy: boolean; onGo: (at: number) => void }) {
  const [value, setValue] = useState('');
  const at = new Date(value).getTime();
  return (
    <form class="schedule" onSubmit={(e) => {
      e.preventDefault();
      if (at > Date.now()) onGo(at);
    }}>
      <label for="start-at">{t('studio.schedule')}</label>
      <div class="row">
        <input id="start-at" type="datetime-local" value={value} onInput={(e) => setValue(e.currentTarget.value)} />
        <button type="submit" class="button soft" disabled={busy || !(at > Date.now())}>{t('studio.scheduleGo')}</button>
      </div>
      {auction.start_at_ms != null && <p class="hint">{t('room.startsAt', { when: when(auction.start_at_ms) })}</p>}
    </form>
  );
}

function Figures({ room, auction }: { room: Room; auction: Auction }) {
  const { viewers, came, events } = room.feed.value;
  // Stamps compare with each other: a bid's rate is read off the shard's own clock.
  const newest = events.at(-1)?.ct ?? 0;
  const perMinute = events.filter((e) => e.ty === 'bid' && newest - e.ct < 60_000).length;
  const number = (n: number) => n.toLocaleString(locale.value);
  return (
    <section class="panel" aria-labelledby="figures-title">
      <div class="panel-head"><h2 id="figures-title">{t('studio.console')}</h2><LinkState room={room} /></div>
      <dl class="figures">
        <div><dt><Eye />{t('studio.viewers')}</dt><dd class="money" data-testid="viewers">{number(viewers)}</dd></div>
        {/* Strangers behind one address count as one who came, but each of them watches. */}
        {came !== undefined && <div><dt>{t('studio.came')}</dt><dd class="money" data-testid="came">{number(Math.max(came, viewers))}</dd></div>}
        <div><dt>{t('studio.bids')}</dt><dd class="money">{number(auction.bids)}</dd></div>
        <div><dt>{t('studio.bidsPerMin')}</dt><dd class="money">{number(perMinute)}</dd></div>
      </dl>
    </section>
  );
}
