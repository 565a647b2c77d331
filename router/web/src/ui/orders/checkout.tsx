/** Checkout: the winner enters a shipping address, sees the fee, and may combine the lots won in one show. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { type AddressField, blankAddress, cleanAddress, missingFields, refusedField } from '../../core/address';
import type { OrderPage, Quote, ShippingAddress } from '../../core/order';
import { href } from '../../core/routes';
import type { Problem } from '../../core/types';
import { money, t } from '../../i18n';
import { isSiteBusy, problemOf } from '../../net/api';
import { actOnOrder, checkOut, findKnownAddress, getOrderPage, getQuote } from '../../net/orders';
import { useSingleAction } from '../../state/action';
import { useEditor } from '../../state/editor';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine, SkeletonRows } from '../kit/states';
import { SimulatedNotice } from '../payments/parts';
import { AddressError, AddressForm, AddressView } from './address';
import { AddressConflict, toAddressDraft } from './addresseditor';
import { GuestWarning, LotList, OrderNotFound, Totals } from './parts';

const REQUOTE_DELAY_MS = 400;

interface Start {
  order: OrderPage;
  quote: Quote;
  address: ShippingAddress;
  /** The tax for the last address could not be calculated. */
  wasRefused: boolean;
}

interface CheckoutProps {
  id: string;
  /** Opens the form even if the order has been checked out. */
  isEditing?: boolean;
  /** Shows a known address as text, keeps the total and the button in view, and has no link that leaves the show. */
  isSheet?: boolean;
  /** Also called if there is nothing to check out. `paymentPage` is the card processor's, if the buyer must visit it. */
  onDone: (order: OrderPage, paymentPage?: string | null) => void;
}

/** Prefills the address from this order, the buyer's wallet or their latest order. */
async function startingAddress(quote: Quote): Promise<ShippingAddress> {
  return quote.address ?? (await findKnownAddress()) ?? blankAddress(navigator.language, quote.currency);
}

export function CheckoutFlow(props: CheckoutProps): VNode {
  const { id, isEditing = false, onDone } = props;
  const [start, setStart] = useState<Start | { done: OrderPage } | undefined>(undefined);
  const { problem, run } = useSingleAction();
  const load = () =>
    run(async () => {
      const order = await getOrderPage(id, 'bidder');
      const isOpen = order.available_actions.includes('checkout') && (order.state === 'awaiting_checkout' || isEditing);
      if (!isOpen) return setStart({ done: order });
      const quote = await getQuote(id, true);
      const wasRefused = order.tax?.status === 'address_refused';
      setStart({ order, quote, address: await startingAddress(quote), wasRefused });
    });
  useEffect(load, []);
  useEffect(() => (start && 'done' in start ? onDone(start.done) : undefined), [start]);
  if (problem?.status === 404) return <OrderNotFound />;
  if (problem)
    return (
      <div class="page-end">
        <ErrorLine problem={problem} />
        <button type="button" class="button soft" onClick={load}>
          {t('ui.retry')}
        </button>
      </div>
    );
  if (start && 'quote' in start) return <CheckoutForm {...props} start={start} />;
  return (
    <>
      <BusyNotice />
      <SkeletonRows />
    </>
  );
}

function BusyNotice(): VNode | null {
  return isSiteBusy.value ? (
    <p class="banner warn" role="status" data-testid="site-busy">
      {t('checkout.busy')}
    </p>
  ) : null;
}

interface LiveQuote {
  quote: Quote;
  combine: boolean;
  /** Set while the seller does not ship to the address. */
  refusal?: Problem;
}

/** A quote that follows the address as it is typed, if the shipping fee depends on it. */
function useQuote(
  id: string,
  first: Quote,
  address: ShippingAddress,
): LiveQuote & { requote: (combine: boolean) => Promise<void> } {
  const [live, setLive] = useState<LiveQuote>({ quote: first, combine: true });
  const latestRequest = useRef(0);
  const to = live.quote.by_destination
    ? { country: address.country, postal_code: address.postal_code ?? '' }
    : undefined;
  const requote = async (combine: boolean) => {
    const request = ++latestRequest.current;
    try {
      const quote = await getQuote(id, combine, to);
      if (request === latestRequest.current) setLive({ quote, combine });
    } catch (caught) {
      const refusal = problemOf(caught);
      if (refusal.status !== 422) throw caught;
      if (request === latestRequest.current) setLive((old) => ({ ...old, refusal }));
    }
  };
  useEffect(() => {
    if (!to) return undefined;
    // After a failure the total may be out of date, which the checkout itself refuses.
    const timer = window.setTimeout(() => void requote(live.combine).catch(() => undefined), REQUOTE_DELAY_MS);
    return () => window.clearTimeout(timer);
  }, [to?.country, to?.postal_code, live.combine]);
  return { ...live, requote };
}

function CheckoutForm({ id, isSheet = false, onDone, start }: CheckoutProps & { start: Start }): VNode {
  const editor = useEditor<OrderPage, ReturnType<typeof toAddressDraft>>({
    record: { ...start.order, address: start.address },
    toDraft: (order) => toAddressDraft({ address: order.address ?? start.address }),
    load: () => getOrderPage(id, 'bidder'),
  });
  const address = editor.draft;
  const [hasForm, showForm] = useState(!isSheet || start.wasRefused || missingFields(start.address).length > 0);
  const [invalid, setInvalid] = useState<AddressField[]>([]);
  const combining = useSingleAction();
  const isBusy = editor.isBusy || combining.isBusy;
  // A refused field is marked in the form instead.
  const problem = combining.problem ?? (refusedField(address, editor.problem?.field) ? undefined : editor.problem);
  const paymentPage = useRef<string | null | undefined>(undefined);
  const { quote, combine, refusal, requote } = useQuote(id, start.quote, address);
  const locked = quote.address_locked ? quote.address : undefined;
  const openForm = (field: AddressField = 'name') => {
    const focus = () => document.getElementById(`address-${field}`)?.focus();
    showForm(true);
    if (hasForm) focus();
    else window.setTimeout(focus);
  };
  const reject = (fields: AddressField[]) => {
    setInvalid(fields);
    if (fields.length > 0) openForm(fields[0]);
  };
  const place = async ({ etag }: OrderPage): Promise<OrderPage> => {
    try {
      const lots = quote.lots.map((lot) => lot.auction);
      const order = await checkOut(id, { address: locked ?? cleanAddress(address), lots, total: quote.total }, etag);
      // The quote lacks added tax, so the buyer sees the order's total before paying.
      const lacksTax = quote.plus_tax || order.tax?.status === 'pending';
      if (quote.payment_mode !== 'provider' || order.payment_hold || lacksTax) return order;
      // The quote also lacks the lots of an open payment page, which this payment would take over.
      if (order.amount_due !== quote.total) return order;
      const paying = await actOnOrder(order, 'bidder', { action: 'pay', amount: quote.total });
      paymentPage.current = paying.charge?.url;
      return paying;
    } catch (caught) {
      const { code, field: path } = problemOf(caught);
      const field = refusedField(address, path);
      if (field) reject([field]);
      if (path === 'address') openForm('postal_code');
      if (code === 'stale') await requote(combine);
      throw caught;
    }
  };
  const submit = (event: Event) => {
    event.preventDefault();
    const missing = locked ? [] : missingFields(address);
    reject(missing);
    if (missing.length === 0 && !isBusy) editor.save(place, (order) => onDone(order, paymentPage.current));
  };
  const edit = (next: ShippingAddress) => {
    setInvalid(invalid.filter((field) => next[field] === address[field]));
    editor.change(next);
  };
  const payControls = (
    <>
      {problem?.code === 'stale' ? (
        <p class="field-error" role="alert">
          {t('checkout.stale')}
        </p>
      ) : (
        <AddressError problem={refusal ?? problem} />
      )}
      {isBusy && <BusyNotice />}
      <GuardedButton meaning={quote.total} type="submit" class="button big" aria-disabled={isBusy}>
        {quote.plus_tax
          ? t('checkout.withTax')
          : quote.payment_mode === 'direct'
            ? t('checkout.place')
            : t('order.action.pay', { amount: money(quote.total, quote.currency) })}
      </GuardedButton>
    </>
  );
  return (
    <>
      <GuestWarning />
      <form class="checkout" data-testid="checkout" onSubmit={submit} noValidate>
        <section class="panel stack checkout-items">
          <h2>{t('order.items')}</h2>
          <LotList lots={quote.lots} currency={quote.currency} hasLinks={!isSheet} />
          {start.quote.lots.length > 1 && (
            <label class="choice">
              <input
                type="checkbox"
                id="combine"
                checked={combine}
                onChange={() => editor.isBusy || combining.run(() => requote(!combine))}
              />
              <span>{t('checkout.combine', { n: start.quote.lots.length })}</span>
            </label>
          )}
        </section>
        <section class="panel stack checkout-address">
          <div class="panel-head">
            <h2>{t('address.title')}</h2>
            {!locked && !hasForm && (
              <button type="button" class="link" data-testid="change-address" onClick={() => openForm()}>
                {t('address.change')}
              </button>
            )}
          </div>
          {start.wasRefused && !editor.isEdited && <p class="banner warn">{t('address.untaxable')}</p>}
          {hasForm && !locked ? (
            <AddressForm address={address} invalid={invalid} onChange={edit} />
          ) : (
            <AddressView address={locked ?? address} />
          )}
          <AddressConflict editor={editor} />
          {locked && <p class="hint">{t('checkout.locked')}</p>}
        </section>
        <section class="panel stack checkout-total">
          <h2>{t('checkout.summary')}</h2>
          <Totals
            subtotal={quote.subtotal}
            shipping={quote.shipping_fee}
            awaitsTax={quote.plus_tax ?? false}
            currency={quote.currency}
          />
          <SimulatedNotice />
          {!isSheet && payControls}
          {quote.payment_mode === 'direct' && <p class="hint">{t('checkout.direct')}</p>}
          {!isSheet && (
            <a class="link" href={href({ page: 'order', id })}>
              {t('checkout.details')}
            </a>
          )}
        </section>
        {isSheet && (
          <div class="checkout-pay">
            <p class="money">
              <span>{t(quote.plus_tax ? 'order.tax.before' : 'order.total')}</span>
              <span>{money(quote.total, quote.currency)}</span>
            </p>
            {payControls}
          </div>
        )}
      </form>
    </>
  );
}
