/** What a lot costs beyond its price: shipping for the buyer, and fees for the seller. Also how the winner pays. */
import type { VNode } from 'preact';
import { areaOf, type ShippingArea } from '../../core/destinations';
import type { SaleTerms } from '../../core/order';
import { hasOpenParcel } from '../../core/payments';
import { claimsOf } from '../../core/token';
import { money, t, withStrings } from '../../i18n';
import { session } from '../../net/session';
import { usePaymentSetup } from '../../state/payments';
import { ordersByAge } from '../../state/wins';
import { lazy } from '../kit/lazy';

const Areas = lazy(async () => (await withStrings(import('../shipping/areas'), 'zones')).Areas);

/** The area of the user's saved address, if they have one and the lot's fees depend on it. */
export function ownArea(terms: SaleTerms | undefined): ShippingArea | undefined {
  if (!terms?.shipping_areas) return undefined;
  const destination = claimsOf(session('bidder').value?.token ?? '')?.ships_to;
  return destination ? areaOf(terms.shipping_areas, destination) : undefined;
}

/** The terms with the user's own shipping fees. `undefined` if their address is unknown or not served. */
function ownTerms(terms: SaleTerms | undefined): SaleTerms | undefined {
  if (!terms?.shipping_areas) return terms;
  const area = ownArea(terms);
  if (area?.fee == null) return undefined;
  return { ...terms, shipping_fee: area.fee, additional_shipping_fee: area.additional_fee ?? 0 };
}

/** What the seller pays for a sale, as sentences. */
export function sellerFees(terms: SaleTerms): string[] {
  const {
    currency,
    commission_bps: bps,
    min_commission: minimum,
    processing_bps: rate,
    processing_fixed: fixed,
  } = terms;
  const fee = [rate && `${rate / 100}%`, fixed && money(fixed, currency)].filter(Boolean).join(' + ');
  return [
    bps > 0 ? t('room.commission', { percent: bps / 100 }) : '',
    minimum ? t('room.minCommission', { amount: money(minimum, currency) }) : '',
    terms.commission_tax_ppm ? t('room.commissionTax', { percent: terms.commission_tax_ppm / 10_000 }) : '',
    fee && t('room.processing', { fee }),
  ].filter(Boolean);
}

const shippingLabel = ({ shipping_fee: fee, currency }: SaleTerms): string =>
  fee === 0 ? t('room.shipping.free') : t('room.shipping.fee', { amount: money(fee, currency) });

const taxLabel = ({ tax }: SaleTerms): string => t(tax?.inclusive ? 'room.tax.included' : 'room.tax.added');

/** The line under a price. It keeps its height while it loads, so that the bid button does not move. */
export function TermsLine({ terms }: { terms: SaleTerms | undefined }): VNode {
  const site = usePaymentSetup();
  const method = site?.saves_cards ? t('room.payBy.card') : site?.provider === 'direct' && t('room.payBy.direct');
  const own = ownTerms(terms);
  const isCombined =
    own && own.additional_shipping_fee !== own.shipping_fee && hasOpenParcel(ordersByAge(), own.currency);
  const shipping = isCombined
    ? t('room.shipping.added', { amount: money(own.additional_shipping_fee, own.currency) })
    : own && shippingLabel(own);
  const parts = [shipping, terms?.seller_identity?.kind === 'private' && t('room.privateSeller'), method].filter(
    Boolean,
  );
  return (
    <p class="dock-terms truncate" data-testid="terms-line">
      {terms?.tax && `${taxLabel(terms)} · `}
      {!own && terms?.shipping_areas && (
        <>
          <Areas
            areas={terms.shipping_areas}
            currency={terms.currency}
            view={ownArea(terms) ? 'unserved' : 'unknown'}
          />
          {parts.length > 0 && ' · '}
        </>
      )}
      {parts.join(' · ')}
    </p>
  );
}

export function SaleTermsSection({
  terms,
  isInShow,
  isSeller,
}: {
  terms: SaleTerms | undefined;
  isInShow: boolean;
  isSeller: boolean;
}): VNode | null {
  const site = usePaymentSetup();
  if (!terms) return null;
  const { shipping_fee: fee, additional_shipping_fee: additional, shipping_areas: areas } = terms;
  return (
    <section class="room-section" data-testid="sale-terms">
      <h2>{t('room.shipping')}</h2>
      <ul class="room-rules">
        {areas ? <Areas areas={areas} currency={terms.currency} view="list" /> : <li>{shippingLabel(terms)}</li>}
        {isInShow && !areas && fee + additional > 0 && (
          <li>{t('room.shipping.combined', { amount: money(additional, terms.currency) })}</li>
        )}
        {terms.tax && <li>{taxLabel(terms)}</li>}
        {terms.withdrawal_days != null && <li>{t('room.returns', { days: terms.withdrawal_days })}</li>}
        {!terms.frozen && <li>{t('room.shipping.mayChange')}</li>}
        {site?.takes_cards && (
          <li>
            {t(site?.saves_cards ? 'room.pay.card' : 'room.pay.page')}
            {site.simulated && ` (${t('pay.simulated')})`}
          </li>
        )}
        {site?.provider === 'direct' && <li>{t('room.pay.direct')}</li>}
        {isSeller && sellerFees(terms).map((line) => <li key={line}>{line}</li>)}
      </ul>
    </section>
  );
}
