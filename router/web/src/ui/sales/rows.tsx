/** One buyer's parcels, a row for each. */
import type { VNode } from 'preact';
import { orderHref, orderKey } from '../../core/order';
import {
  type BuyerParcels,
  type CurrencyTotal,
  isReadyToShip,
  lotsIn,
  type ParcelDetails,
  type ParcelLot,
  totalsByCurrency,
} from '../../core/parcels';
import { openReturn } from '../../core/returns';
import { money, t, tn, when } from '../../i18n';
import { partyName } from '../kit/names';
import { LotNumber, OrderBadge } from '../orders/parts';
import { sumText } from './figures';
import { TrackingLink } from './shipform';

/** Further lots are folded away. */
const LOTS_SHOWN = 4;

interface RowActions {
  slipHref: (reference: string) => string;
  onConfirm: (parcel: ParcelDetails) => void;
  onShip: (parcel: ParcelDetails) => void;
}

export function BuyerSection({ group, ...actions }: { group: BuyerParcels } & RowActions): VNode {
  const { buyer, parcels } = group;
  return (
    <li class="buyer-parcels" data-buyer={buyer.id}>
      <div class="buyer-head">
        <h2 class="truncate">{partyName(buyer.id, buyer.name)}</h2>
        {parcels.length > 1 && <Sums totals={totalsByCurrency(parcels)} />}
      </div>
      <ul>
        {parcels.map((parcel) => (
          <ParcelRow key={parcel.reference} parcel={parcel} {...actions} />
        ))}
      </ul>
    </li>
  );
}

function Sums({ totals }: { totals: CurrencyTotal[] }): VNode {
  const [paid, unpaid] = [sumText(totals, 'paid'), sumText(totals, 'unpaid')];
  return (
    <p class="parcel-sums money">
      {paid && (
        <span data-sum="paid">
          {t('parcels.paid')} <strong>{paid}</strong>
        </span>
      )}
      {unpaid && (
        <span data-sum="unpaid">
          {t('parcels.unpaid')} <strong>{unpaid}</strong>
        </span>
      )}
    </p>
  );
}

function ParcelRow({ parcel, slipHref, onConfirm, onShip }: { parcel: ParcelDetails } & RowActions): VNode {
  const { reference, lots, address, carrier } = parcel;
  const oneOfEachState = [...new Map(lots.map((lot) => [`${lot.state} ${openReturn(lot)}`, lot])).values()];
  const lotList = (some: ParcelLot[]) => (
    <LotLinks lots={some} currency={parcel.currency} hasBadges={oneOfEachState.length > 1} />
  );
  const isReady = isReadyToShip(parcel);
  const [toRefund] = lotsIn(parcel, 'refund_due');
  const shipLabel = t(isReady ? 'parcels.ship' : 'order.editTracking');
  return (
    <li class="parcel-row" data-parcel={reference} data-ready={isReady}>
      <div class="parcel-about">
        <p class="parcel-badges">
          {oneOfEachState.map((lot) => (
            <OrderBadge key={lot.auction} order={lot} />
          ))}
        </p>
        <p class="digits">{reference}</p>
        <p class="hint">{[address?.name, when(lots.at(-1)?.created_ms ?? 0)].filter(Boolean).join(' · ')}</p>
      </div>
      <div class="parcel-contents">
        {lotList(lots.slice(0, LOTS_SHOWN))}
        {lots.length > LOTS_SHOWN && (
          <details>
            <summary>{tn('parcels.moreLots', lots.length - LOTS_SHOWN)}</summary>
            {lotList(lots.slice(LOTS_SHOWN))}
          </details>
        )}
        {carrier && (
          <p>
            <TrackingLink carrier={carrier} trackingNumber={parcel.tracking_number ?? ''} />
          </p>
        )}
      </div>
      <Sums totals={[parcel]} />
      <div class="parcel-actions">
        {parcel.reported_payments && (
          <button type="button" class="button small" data-action="open-transfers" onClick={() => onConfirm(parcel)}>
            {t('order.action.confirm_payment')}
          </button>
        )}
        {toRefund && (
          <a class="button small" href={orderHref(toRefund, true)}>
            {t('order.next.refund')}
          </a>
        )}
        {isReady && (
          <a class="button soft small" href={slipHref(reference)} aria-label={`${t('slip.title')}: ${reference}`}>
            {t('slip.title')}
          </a>
        )}
        {(isReady || lotsIn(parcel, 'shipped').length > 0) && (
          <button
            type="button"
            class={isReady ? 'button small' : 'button ghost small'}
            data-action="open-ship"
            aria-label={`${shipLabel}: ${reference}`}
            onClick={() => onShip(parcel)}
          >
            {shipLabel}
          </button>
        )}
      </div>
    </li>
  );
}

function LotLinks({ lots, currency, hasBadges }: { lots: ParcelLot[]; currency: string; hasBadges: boolean }): VNode {
  return (
    <ul class="parcel-lot-links">
      {lots.map((lot) => (
        <li key={orderKey(lot)} data-lot={lot.auction} data-state={lot.state}>
          <LotNumber lot={lot} />
          <a class="truncate" href={orderHref(lot, true)}>
            {lot.title}
          </a>
          {hasBadges && <OrderBadge order={lot} />}
          <span class="money faint">{money(lot.amount, currency)}</span>
        </li>
      ))}
    </ul>
  );
}
