/** A pick list and packing slips, one to a page. On screen, each slip has a form that marks its parcel as shipped. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { lotsIn, type ParcelDetails, type Shipment } from '../../core/parcels';
import { locale, money, t, tn } from '../../i18n';
import { getSellerSettings } from '../../net/orders';
import { users } from '../../net/session';
import { listOwnShows } from '../../net/studio';
import { site } from '../../state/branding';
import { usePolling } from '../../state/polling';
import { BackLink } from '../kit/backlink';
import { partyName } from '../kit/names';
import { AddressView } from '../orders/address';
import { Totals } from '../orders/parts';
import { LotCell, PickList } from './picklist';
import { ParcelShipForm, TrackingLink } from './shipform';

const POLL_MS = 60_000;

async function printWithPhotos(): Promise<void> {
  await Promise.allSettled(
    [...document.querySelectorAll<HTMLImageElement>('.slip img')].map((photo) => photo.decode()),
  );
  print();
}

interface SlipsProps {
  parcels: ParcelDetails[];
  backHref: string;
  onShipped: () => void;
}

export function PackingSlips({ parcels: initial, backHref, onShipped }: SlipsProps): VNode {
  // The screen must keep matching the paper, so later changes to `parcels` are ignored.
  const [parcels] = useState(initial);
  const { data: shows = [] } = usePolling(POLL_MS, listOwnShows, []);
  const { data: settings } = usePolling(POLL_MS, getSellerSettings, []);
  const titles = new Map(shows.map(({ id, title }) => [id, title]));
  const [wantsPickList, setPickList] = useState(true);
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), []);
  return (
    <div class="slips" data-testid="slips">
      <div class="panel-head slip-controls">
        <div>
          <BackLink href={backHref} label={t('parcels.tab')} />
          <h2 ref={heading} tabIndex={-1}>
            {tn('slip.count', parcels.length)}
          </h2>
        </div>
        {parcels.length > 0 && (
          <button type="button" class="button" onClick={printWithPhotos}>
            {t('slip.print')}
          </button>
        )}
      </div>
      {parcels.length === 0 && <p class="empty">{t('slip.none')}</p>}
      {settings && !settings.return_address && <p class="hint slip-controls">{t('slip.noSender')}</p>}
      {parcels.length > 1 && (
        <label class="choice slip-controls">
          <input type="checkbox" checked={wantsPickList} onChange={() => setPickList(!wantsPickList)} />
          {t('pick.include')}
        </label>
      )}
      {parcels.length > 1 && wantsPickList && <PickList parcels={parcels} titles={titles} />}
      {parcels.map((parcel, at) => (
        <article key={parcel.reference} class="slip-sheet" data-slip={parcel.reference} aria-label={parcel.reference}>
          <Slip
            parcel={parcel}
            position={parcels.length > 1 ? `${at + 1}/${parcels.length}` : ''}
            showTitle={titles.get(parcel.show ?? '')}
            returnAddress={settings?.return_address}
          />
          <SlipShipping parcel={parcel} onShipped={onShipped} />
        </article>
      ))}
    </div>
  );
}

interface SlipProps {
  parcel: ParcelDetails;
  position: string;
  showTitle: string | undefined;
  returnAddress: string | null | undefined;
}

function Slip({ parcel, position, showTitle, returnAddress }: SlipProps): VNode {
  const { reference, buyer, address, currency } = parcel;
  const lots = lotsIn(parcel, 'paid');
  const sum = (field: 'amount' | 'shipping_fee' | 'added_tax') =>
    lots.reduce((total, lot) => total + (lot[field] ?? 0), 0);
  const soldOn = new Date(lots[0]?.created_ms ?? 0).toLocaleDateString(locale.value, { dateStyle: 'medium' });
  const heldBack = parcel.lots.length - lots.length;
  return (
    <div class="slip" data-theme="light">
      <div class="slip-head">
        <div>
          <h3>
            {t('slip.title')} {position}
          </h3>
          <p class="muted">{[site.value.name, showTitle, soldOn].filter(Boolean).join(' · ')}</p>
        </div>
        <p class="slip-reference digits">{reference}</p>
      </div>
      <div class="slip-parties">
        <div>
          <p class="hint">{t('slip.shipTo')}</p>
          {address ? <AddressView address={address} isLabel /> : <p>{t('slip.noAddress')}</p>}
          <p class="hint">{`${t('order.party.buyer')}: ${partyName(buyer.id, buyer.name)}`}</p>
        </div>
        <div>
          <p class="hint">{t('slip.from')}</p>
          <p>
            <strong>{users.seller.value?.name}</strong>
          </p>
          <p class="muted slip-sender">{returnAddress}</p>
        </div>
      </div>
      <table class="table">
        <thead>
          <tr>
            <th scope="col">{tn('slip.items', lots.length)}</th>
            <th scope="col">{t('parcels.price')}</th>
          </tr>
        </thead>
        <tbody>
          {lots.map((lot) => (
            <tr key={lot.auction} data-lot={lot.auction}>
              <LotCell lot={lot} />
              <td class="money">{money(lot.amount, currency)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <Totals subtotal={sum('amount')} shipping={sum('shipping_fee')} tax={sum('added_tax')} currency={currency} />
      {heldBack > 0 && <p class="hint">{tn('slip.heldBack', heldBack)}</p>}
    </div>
  );
}

function SlipShipping({ parcel, onShipped }: { parcel: ParcelDetails; onShipped: () => void }): VNode {
  const [shipment, setShipment] = useState<Shipment | undefined>(undefined);
  const result = useRef<HTMLParagraphElement>(null);
  // The form had the focus. From here, Tab leads to the next slip's.
  useEffect(() => result.current?.focus(), [shipment]);
  const finish = (sent: Shipment) => {
    setShipment(sent);
    onShipped();
  };
  return (
    <div class="slip-controls">
      {shipment ? (
        <p ref={result} class="banner good" role="status" tabIndex={-1} data-testid="slip-shipped">
          {t('order.status.shipped')} · <TrackingLink {...shipment} />
        </p>
      ) : (
        <ParcelShipForm parcel={parcel} onShipped={finish} />
      )}
    </div>
  );
}
