/** What a seller or an operator can do about a sale that is unpaid or has ended: a second-chance offer, a deadline, or a relisting. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isSame } from '../../core/merge';
import { followUps, type NextOffer, orderHref, type OrderPage, type OrderRef } from '../../core/order';
import { href } from '../../core/routes';
import { money, t } from '../../i18n';
import { ignoreNotFound } from '../../net/api';
import { actOnOrder, getNextOffer, getOrderPage, makeOffer } from '../../net/orders';
import type { Hat } from '../../net/session';
import { changeLot, showOfLot } from '../../net/studio';
import { useSingleAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { navigate } from '../../state/navigation';
import { Again } from '../again';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine, WarningBanner } from '../kit/states';
import { toast } from '../kit/toast';

const DUE_HOURS = 48;
const SHOW_POLL_MS = 60_000;

interface ProposedOffer extends NextOffer {
  /** Whether the lot has been put back into its show, so that the item could sell twice. */
  isRelisted: boolean;
}

async function proposeOffer(lot: string, session: Hat): Promise<ProposedOffer> {
  const [next, show] = await Promise.all([getNextOffer(lot, session), showOfLot(lot).catch(ignoreNotFound)]);
  return { ...next, isRelisted: Boolean(show?.lots.find(({ auction }) => auction === lot)?.relisted_as) };
}

/** `sale` is the lot's latest offer. */
export function SellerFollowUp({
  order,
  sale,
  hat,
  onChange,
}: {
  order: OrderPage;
  sale: OrderRef;
  hat: Hat;
  onChange: () => void;
}): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [asking, ask] = useState<{ next: ProposedOffer; hasChanged?: boolean } | undefined>(undefined);
  const { auction } = order;
  const steps = followUps(order, sale);
  const offerHref = (offer: number) => orderHref({ auction, offer }, order.role === 'seller');
  const close = () => ask(undefined);
  const offer = (next: ProposedOffer) => {
    close();
    const body = { offer: next.offer, below_reserve: next.below_reserve };
    run(async () => {
      // The request names no price, and banning the next bidder passes the offer to a lower one.
      const current = await proposeOffer(auction, hat);
      if (!isSame(current, next)) return ask({ next: current, hasChanged: true });
      navigate(offerHref((await makeOffer(auction, hat, body)).offer));
    });
  };
  const button = (step: string, label: string, style: string, onClick: () => void) => (
    <GuardedButton
      meaning={order.state}
      class={`button ${style}`}
      aria-disabled={isBusy}
      data-step={step}
      onClick={onClick}
    >
      {label}
    </GuardedButton>
  );
  return (
    <div class="order-buttons">
      {steps.includes('latest') && (
        <a class="button soft" data-step="latest" href={offerHref(sale.offer)}>
          {t('order.latestOffer')}
        </a>
      )}
      {steps.includes('deadline') &&
        button('deadline', t('order.setDue', { n: DUE_HOURS }), 'soft', () =>
          run(() => actOnOrder(order, hat, { action: 'set_deadline', hours: DUE_HOURS }).then(onChange)),
        )}
      {steps.includes('offer') &&
        button('offer', t('order.offer'), '', () => run(async () => ask({ next: await proposeOffer(auction, hat) })))}
      {steps.includes('relist') && <Relist order={order} onOutdated={onChange} />}
      <ErrorLine problem={problem} />
      {asking && <OfferDialog {...asking} onClose={close} onOffer={() => offer(asking.next)} />}
    </div>
  );
}

interface OfferDialogProps {
  next: ProposedOffer;
  hasChanged?: boolean;
  onOffer: () => void;
  onClose: () => void;
}

function OfferDialog({ next, hasChanged, onOffer, onClose }: OfferDialogProps): VNode {
  const amount = money(next.amount, next.currency);
  const submit = (event: Event) => {
    event.preventDefault();
    onOffer();
  };
  return (
    <Dialog title={t('order.ask.offer', { amount })} role="alertdialog" onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <p class="muted">{t('order.warn.offer')}</p>
        {hasChanged && <WarningBanner text={t('order.offerChanged')} />}
        {next.isRelisted && <WarningBanner text={t('order.offerRelisted')} />}
        {next.below_reserve && (
          <label class="check banner warn">
            <input type="checkbox" name="below_reserve" required />
            {t('order.belowReserve', { amount })}
          </label>
        )}
        <div class="dialog-actions">
          <button type="button" class="button soft" data-testid="no" autofocus onClick={onClose}>
            {t('order.back')}
          </button>
          <GuardedButton type="submit" class="button" data-testid="yes">
            {t('order.sendOffer')}
          </GuardedButton>
        </div>
      </form>
    </Dialog>
  );
}

/** A lot goes back into its show's queue until that show ends. Otherwise it becomes a new listing. */
function Relist({ order, onOutdated }: { order: OrderRef; onOutdated: () => void }): VNode | null {
  const lot = order.auction;
  const { isBusy, problem, run } = useSingleAction();
  const { data: show, hasFailed } = usePolling(
    SHOW_POLL_MS,
    async (signal) => (await showOfLot(lot, signal).catch(ignoreNotFound)) ?? null,
    [lot],
  );
  if (show === undefined && !hasFailed) return null;
  if (!show || show.phase === 'ended') return <Again id={lot} />;
  const relist = async () => {
    // An offer from another tab would sell the same item a second time.
    if ((await getOrderPage(lot, 'seller')).offer > order.offer) {
      toast(t('ui.outdated'));
      return onOutdated();
    }
    await changeLot(show.id, lot, 'relist');
    navigate(href({ page: 'studioShow', id: show.id }));
  };
  return (
    <>
      <GuardedButton class="button soft" data-step="relist" aria-disabled={isBusy} onClick={() => run(relist)}>
        {t('order.runAgain')}
      </GuardedButton>
      <ErrorLine problem={problem} />
    </>
  );
}
