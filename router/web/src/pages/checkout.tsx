/** Checkout: the winner enters a shipping address, sees the fee, and may combine the lots won in one show. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type AddressField, blankAddress, cleanAddress, missingFields, refusedField } from '../core/address';
import type { Quote, ShippingAddress } from '../core/order';
import { href } from '../core/routes';
import { money, t } from '../i18n';
import { problemOf } from '../net/api';
import { actOnOrder, checkOut, getOrderPage, getQuote, listOrders } from '../net/orders';
import { getWallet } from '../net/payments';
import { arriving, hasAccount, users } from '../net/session';
import { useSingleAction } from '../state/action';
import { useTitle } from '../state/chrome';
import { navigate, query } from '../state/navigation';
import { GuardedButton } from '../ui/kit/guarded';
import { ErrorLine, SkeletonRows } from '../ui/kit/states';
import { AddressForm, AddressView } from '../ui/orders/address';
import { GuestWarning, LotList, OrderNotFound, SignInFirst, Totals } from '../ui/orders/parts';
import { SimulatedNotice } from '../ui/payments/parts';

interface Start { quote: Quote; address: ShippingAddress }

const showOrder = (id: string): void => navigate(href({ page: 'order', id }), { replace: true });

/** Prefills the address from this order, the buyer's wallet or their latest order. */
async function startingAddress(quote: Quote): Promise<ShippingAddress> {
  const saved = quote.address ?? (hasAccount.peek() ? (await getWallet().catch(() => undefined))?.address : undefined);
  const earlier = saved ?? (await listOrders('purchases').catch(() => undefined))?.items.find((order) => order.address)?.address;
  return earlier ?? blankAddress(navigator.language, quote.currency);
}

export default function Checkout({ id = '' }: { id?: string }): VNode {
  useTitle(t('checkout.title'));
  const me = users.bidder.value?.id;
  return (
    <div class="order-page">
      <h1 tabIndex={-1}>{t('checkout.title')}</h1>
      {me ? <Loader key={me} id={id} /> : arriving.value ? <SkeletonRows /> : <SignInFirst hat="bidder" text={t('checkout.signIn')} />}
    </div>
  );
}

function Loader({ id }: { id: string }): VNode {
  const [start, setStart] = useState<Start | 'done' | undefined>(undefined);
  const { problem, run } = useSingleAction();
  const load = () => run(async () => {
    const order = await getOrderPage(id, 'bidder');
    const isEditing = new URLSearchParams(query.value).has('edit');
    if (!order.available_actions.includes('checkout') || (order.status !== 'awaiting_checkout' && !isEditing)) return setStart('done');
    const quote = await getQuote(id, true);
    setStart({ quote, address: await startingAddress(quote) });
  });
  useEffect(load, []);
  useEffect(() => (start === 'done' ? showOrder(id) : undefined), [start]);
  if (problem?.status === 404) return <OrderNotFound />;
  if (problem) return <div class="page-end"><ErrorLine problem={problem} /><button type="button" class="button soft" onClick={load}>{t('ui.retry')}</button></div>;
  return typeof start === 'object' ? <CheckoutForm id={id} start={start} /> : <SkeletonRows />;
}

function CheckoutForm({ id, start }: { id: string; start: Start }): VNode {
  const [{ quote, combine }, setChoice] = useState({ quote: start.quote, combine: true });
  const [address, setAddress] = useState(start.address);
  const [invalid, setInvalid] = useState<AddressField[]>([]);
  const { isBusy, problem, run } = useSingleAction();
  const requote = async (next: boolean) => setChoice({ quote: await getQuote(id, next), combine: next });
  const locked = quote.address_locked ? quote.address : undefined;
  const reject = (fields: AddressField[]) => {
    setInvalid(fields);
    document.getElementById(`address-${fields[0]}`)?.focus();
  };
  const place = async () => {
    let paymentPage: string | null | undefined;
    try {
      const order = await checkOut(id, { address: locked ?? cleanAddress(address), lots: quote.lots.map((lot) => lot.auction), total: quote.total });
      if (quote.payment_mode === 'provider') paymentPage = (await actOnOrder(order, 'bidder', { action: 'pay', amount: quote.total })).charge?.url;
    } catch (caught) {
      const { code, detail } = problemOf(caught);
      const field = refusedField(address, detail);
      if (field) return reject([field]);
      if (code === 'stale') await requote(combine);
      throw caught;
    }
    showOrder(id);
    if (paymentPage) location.assign(paymentPage);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    const missing = locked ? [] : missingFields(address);
    reject(missing);
    if (missing.length === 0) run(place);
  };
  const edit = (next: ShippingAddress) => {
    setInvalid(invalid.filter((field) => next[field] === address[field]));
    setAddress(next);
  };
  return (
    <>
      <GuestWarning />
      <form class="checkout" data-testid="checkout" onSubmit={submit} noValidate>
        <section class="panel stack checkout-items">
          <h2>{t('order.items')}</h2>
          <LotList lots={quote.lots} currency={quote.currency} />
          {start.quote.lots.length > 1 && (
            <label class="choice">
              <input type="checkbox" id="combine" checked={combine} onChange={() => run(() => requote(!combine))} />
              <span>{t('checkout.combine', { n: start.quote.lots.length })}</span>
            </label>
          )}
        </section>
        <section class="panel stack checkout-address">
          <h2>{t('address.title')}</h2>
          {locked ? <><AddressView address={locked} /><p class="hint">{t('checkout.locked')}</p></> : <AddressForm address={address} invalid={invalid} onChange={edit} />}
        </section>
        <section class="panel stack checkout-total">
          <h2>{t('checkout.summary')}</h2>
          <Totals subtotal={quote.subtotal} shipping={quote.shipping_fee} currency={quote.currency} />
          <SimulatedNotice />
          {problem?.code === 'stale' ? <p class="field-error" role="alert">{t('checkout.stale')}</p> : <ErrorLine problem={problem} />}
          <GuardedButton meaning={quote.total} type="submit" class="button big" aria-disabled={isBusy}>{quote.payment_mode === 'direct' ? t('checkout.place') : t('order.action.pay', { amount: money(quote.total, quote.currency) })}</GuardedButton>
          {quote.payment_mode === 'direct' && <p class="hint">{t('checkout.direct')}</p>}
          <a class="link" href={href({ page: 'order', id })}>{t('checkout.details')}</a>
        </section>
      </form>
    </>
  );
}
