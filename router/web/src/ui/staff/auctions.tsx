/** The live auctions, or one found by its link. Operators can pause, resume and cancel any of them. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { href } from '../../core/routes';
import type { Auction } from '../../core/types';
import { money, t } from '../../i18n';
import { getAuction, listNames, problemOf } from '../../net/api';
import { command, listAuctions, type SellerVerb } from '../../net/listings';
import { isOperator } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { findNames } from '../../state/names';
import { query } from '../../state/navigation';
import { Cover } from '../cover';
import { Confirm } from '../kit/dialog';
import { submitted } from '../kit/forms';
import { GuardedButton } from '../kit/guarded';
import { userName } from '../kit/names';
import { ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';

const POLL_MS = 2_000;

async function load(id: string, signal: AbortSignal): Promise<Auction[]> {
  const found = id
    ? await getAuction(id, 'bidder').then(
        (auction) => [auction],
        (caught: unknown) => ([400, 404, 422].includes(problemOf(caught).status) ? [] : Promise.reject(caught)),
      )
    : (await listAuctions({ states: 'live', signal })).items;
  void findNames(
    found.map((auction) => auction.seller),
    listNames,
  );
  return found;
}

export function Auctions(): VNode {
  const [wanted, setWanted] = useState(new URLSearchParams(query.value).get('q') ?? '');
  const {
    data: auctions,
    setData: setAuctions,
    hasFailed: failed,
  } = usePolling(POLL_MS, (signal) => load(wanted, signal), [wanted]);
  const choose = (event: Event) =>
    setWanted(
      submitted(event)('auction')
        .replace(/\/*(?:[?#].*)?$/, '')
        .split('/')
        .at(-1) ?? '',
    );
  return (
    <section class="stack">
      <h2 class="quiet">{t('staff.tab.auctions')}</h2>
      <form class="field" onSubmit={choose}>
        <div class="row">
          <input
            id="staff-auction"
            name="auction"
            type="search"
            autocomplete="off"
            autocapitalize="none"
            spellcheck={false}
            maxLength={200}
            defaultValue={wanted}
            aria-label={t('staff.auction')}
            placeholder={t('staff.auction')}
            aria-describedby="staff-auction-hint"
          />
          <button type="submit" class="button ink">
            {t('search.label')}
          </button>
        </div>
        <p class="hint" id="staff-auction-hint">
          {t('staff.auctionHint')}
        </p>
      </form>
      {failed ? <WarningBanner text={t('ui.loadFailed')} /> : !auctions && <SkeletonRows />}
      {auctions?.length === 0 && <p class="empty">{t('staff.noAuctions')}</p>}
      <ul>
        {auctions?.map((auction) => (
          <Row
            key={auction.id}
            auction={auction}
            onChange={(now) => setAuctions(auctions.map((one) => (one.id === now.id ? now : one)))}
          />
        ))}
      </ul>
    </section>
  );
}

function Row({ auction, onChange }: { auction: Auction; onChange: (now: Auction) => void }): VNode {
  const { problem, run } = useSingleAction();
  /** The cancellation reason, while the dialog is open. */
  const [why, setWhy] = useState<string | undefined>(undefined);
  const send = (verb: SellerVerb, body = {}) => {
    setWhy(undefined);
    run(async () => onChange(await command(auction.id, verb, body)));
  };
  const { phase } = auction;
  return (
    <li class="staff-row" data-auction={auction.id} data-phase={phase} data-frozen={auction.frozen ?? false}>
      <span class="thumb">
        <Cover id={auction.id} />
      </span>
      <div class="staff-row-text">
        <a class="truncate" href={href({ page: 'room', id: auction.id })}>
          {auction.title}
        </a>
        <p class="hint">
          <span class="money">{money(auction.price, auction.currency)}</span> · {userName(auction.seller)} ·{' '}
          {t(auction.frozen ? 'staff.frozen' : `phase.${phase}`)}
        </p>
        <ErrorLine problem={problem} />
      </div>
      {isOperator.value && phase !== 'closed' && (
        <div class="lever-row">
          {(phase === 'live' || (phase === 'paused' && !auction.frozen)) && (
            <GuardedButton meaning={phase} class="button soft small" data-verb="pause" onClick={() => send('pause')}>
              {t('staff.pause')}
            </GuardedButton>
          )}
          {phase === 'paused' && (
            <GuardedButton class="button soft small" data-verb="resume" onClick={() => send('resume')}>
              {t('staff.resume')}
            </GuardedButton>
          )}
          <button type="button" class="button ghost-danger small" data-verb="cancel" onClick={() => setWhy('')}>
            {t('staff.cancel')}
          </button>
        </div>
      )}
      {why !== undefined && (
        <Confirm
          title={t('staff.cancelAsk')}
          text={t('staff.cancelText')}
          yes={t('staff.cancel')}
          no={t('order.back')}
          danger
          onYes={() => send('cancel', { reason: why.trim() })}
          onNo={() => setWhy(undefined)}
        >
          <label class="field">
            {t('staff.cancelReason')}
            <input id="why" maxLength={200} value={why} onInput={(e) => setWhy(e.currentTarget.value)} />
          </label>
        </Confirm>
      )}
    </li>
  );
}
