/** Who may bid, on both sides: a bidder asks to be let in, and a seller answers. It is in no event: the seller polls, and the edge tells each bidder. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { parseMoney, plainMoney } from '../core/money';
import { refetcher } from '../core/refetch';
import type { Auction, Bidder, Problem } from '../core/types';
import { money, reason, t } from '../i18n';
import { askIn, letIn, listBidders, listNames, problemOf, type Standing } from '../net/api';
import type { Hat } from '../net/session';
import { watch } from '../net/watch';
import { useLooks } from '../state/looks';
import { findNames } from '../state/names';
import type { Room } from '../state/room';
import { GuardedButton } from './kit/guarded';
import { personName } from './log';

const LOOK_MS = 2_000;

/** Of whom something is said; `undefined`: not known yet. */
const useBidders = (id: string, hat: Hat, on: boolean) => useLooks(LOOK_MS, on ? (signal) => listBidders(id, hat, signal) : undefined, [id, hat, on]);

/** The caller's own status, fetched only when there is one. */
function useOwnStatus(id: string, me: string | undefined, on: boolean): [Bidder[] | undefined, (now: Bidder[]) => void] {
  const [bidders, setBidders] = useState<Bidder[] | undefined>(undefined);
  const hasStatus = useRef(false);
  hasStatus.current = (bidders?.length ?? 0) > 0;
  useEffect(() => {
    if (!on) return undefined;
    const fetcher = refetcher(async (stopped) => setBidders(await listBidders(id, 'bidder', stopped)));
    const unwatch = watch('bidder', { what: 'bidders', a: id }, (change) => {
      if (change.t !== 'reconnected' || hasStatus.current) fetcher.run();
    });
    return () => {
      fetcher.stop();
      unwatch();
    };
  }, [id, me, on]);
  return [bidders, setBidders];
}

/** What a bidder sees before they are let in; then `children`. */
export function Admission({ room, auction, children }: { room: Room; auction: Auction; children: ComponentChildren }) {
  const [bidders, setBidders] = useOwnStatus(auction.id, room.me.value?.id, auction.approval === true);
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const mine = bidders?.find((bidder) => bidder.who === room.me.value?.id);
  if (!auction.approval) return <>{children}</>;
  if (mine?.status === 'admitted') {
    const limit = mine.up_to != null && t('admission.upTo', { amount: money(mine.up_to, auction.currency) });
    return <>{limit && <p class="hint" data-testid="limit">{limit}</p>}{children}</>;
  }
  const ask = () => {
    setProblem(undefined);
    askIn(auction.id).then(setBidders, (caught) => setProblem(problemOf(caught)));
  };
  return (
    <div class="admission" data-testid="admission" data-standing={mine?.status ?? 'none'}>
      <p role="status">{t(mine === undefined ? 'admission.needed' : mine.status === 'asked' ? 'admission.asked' : 'admission.barred')}</p>
      {mine === undefined && <button type="button" class="button" onClick={ask}>{t('admission.ask')}</button>}
      {problem && <p class="field-error" role="alert">{reason(problem.code, problem)}</p>}
    </div>
  );
}

/** How many bidders are waiting for the seller's approval. */
export function useRequestCount(auction: Auction | undefined): number {
  const [bidders] = useBidders(auction?.id ?? '', 'seller', auction?.approval === true && auction.phase !== 'closed');
  return bidders?.filter(({ status }) => status === 'asked').length ?? 0;
}

/** An auction, or a show, which has bans but no approvals. */
type BidderScope = Pick<Auction, 'id' | 'approval' | 'currency' | 'phase'>;

/** The list of the seller, and of moderators. Empty as long as nobody asked and nobody need ask. With `seller`, a ban or its lifting applies to all their rooms. */
export function Bidders({ auction, seller }: { auction: BidderScope; seller?: string }) {
  const [bidders, setBidders] = useBidders(auction.id, 'seller', auction.phase !== 'closed');
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const ids = bidders?.map(({ who }) => who) ?? [];
  useEffect(() => void findNames(ids, listNames), [ids.join()]);
  if (!auction.approval && (bidders?.length ?? 0) === 0) return null;
  const say = (who: string, standing: Standing, onSaved?: () => void) => {
    setProblem(undefined);
    const carryOver = async () => {
      const status = 'status' in standing ? standing.status : undefined;
      const lifts = status === 'none' && bidders?.some((bidder) => bidder.who === who && bidder.status === 'barred');
      if (seller === undefined || (status !== 'barred' && !lifts)) return;
      const { changeInAllRooms } = await import('./carryover');
      await changeInAllRooms(seller, { list: 'barred', value: who, listed: status === 'barred' }, 'seller');
    };
    letIn(auction.id, who, standing).then(setBidders).then(onSaved).then(carryOver).catch((caught) => setProblem(problemOf(caught)));
  };
  return (
    <section class="bidders" data-testid="bidders">
      <h2>{t(auction.approval ? 'admission.title' : 'admission.banned')}</h2>
      {bidders?.length === 0 && <p class="empty small">{t('admission.nobody')}</p>}
      <ul>{bidders?.map((bidder) => <Row key={bidder.who} bidder={bidder} auction={auction} say={say} />)}</ul>
      {problem && <p class="field-error" role="alert">{reason(problem.code, problem)}</p>}
    </section>
  );
}

function Row({ bidder, auction, say }: { bidder: Bidder; auction: BidderScope; say: (who: string, standing: Standing, onSaved?: () => void) => void }) {
  const [typed, setTyped] = useState<string | undefined>(undefined);
  const [bad, setBad] = useState(false);
  const { who, status: standing, up_to: upTo } = bidder;
  // An empty field removes the limit, so it shows the stored one until the seller types.
  const text = typed ?? (upTo == null ? '' : plainMoney(upTo, auction.currency));
  const name = personName(who, undefined);
  const over = auction.phase === 'closed';
  const admit = (event: Event) => {
    event.preventDefault();
    const limit = text.trim() === '' ? undefined : parseMoney(text, auction.currency);
    setBad(limit?.ok === false);
    const forgetSent = () => setTyped((current) => (current === text ? undefined : current));
    if (limit === undefined || limit.ok) say(who, { status: 'admitted', ...(limit?.ok && { up_to: limit.minor }) }, forgetSent);
  };
  return (
    <li data-who={who} data-standing={standing}>
      <p><strong>{name}</strong> <span class="faint">{t(`admission.is.${standing}`)}{upTo != null && ` · ${t('admission.upTo', { amount: money(upTo, auction.currency) })}`}</span></p>
      {!over && standing !== 'barred' && (
        <form class="row" data-unsaved={String(typed !== undefined)} onSubmit={admit}>
          <label class="quiet" for={`limit-${who}`}>{t('admission.limitOf', { name })}</label>
          <input id={`limit-${who}`} class="money" inputMode="decimal" autocomplete="off" placeholder={t('admission.limit')} value={text} aria-invalid={bad} onInput={(e) => setTyped(e.currentTarget.value)} />
          <GuardedButton meaning={standing} type="submit" class="button small">{t(standing === 'asked' ? 'admission.let' : 'admission.change')}</GuardedButton>
          <GuardedButton meaning={standing} class="button small ghost-danger" onClick={() => say(who, { status: 'barred' })}>{t('admission.bar')}</GuardedButton>
        </form>
      )}
      {!over && standing === 'barred' && <GuardedButton class="link" onClick={() => say(who, { status: 'none' })}>{t('admission.forgive')}</GuardedButton>}
    </li>
  );
}
