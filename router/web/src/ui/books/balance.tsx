/** A seller's balance in each currency, and why their payouts wait. */
import { type ComponentChildren, Fragment, type VNode } from 'preact';
import type { SellerBalance } from '../../core/books';
import { money, t, tn, when } from '../../i18n';
import type { SellerBooks } from '../../state/books';
import { usePaymentSetup } from '../../state/payments';
import { SkeletonRows, WarningBanner } from '../kit/states';
import { PayoutBatches } from './batches';
import { DebtPayment } from './debt';
import { OrderLink } from './parts';
import { Schedule, Upcoming } from './upcoming';

const DAY_MS = 86_400_000;
const FIGURES = ['pending', 'held', 'available', 'owed', 'commission_owed'] as const;

/** `children` follow the figures. */
export function BalancePanel({ books, children }: { books: SellerBooks; children: ComponentChildren }): VNode {
  const { seller, balance, ledger, hasFailed } = books;
  const figures = balance?.currencies.flatMap((sums) => FIGURES.map((name) => sums[name])) ?? [];
  return (
    <>
      <section class="panel stack books" data-testid="balance" data-block={balance && (balance.block ?? 'none')}>
        <h2>{t('balance.title')}</h2>
        {hasFailed && <WarningBanner text={t('balance.unavailable')} />}
        {balance ? <BalanceDetails balance={balance} isOwn={!seller} /> : !hasFailed && <SkeletonRows count={1} />}
        {children}
      </section>
      {balance?.payout_schedule && <PayoutBatches seller={seller} revision={[ledger?.next, ...figures].join()} />}
    </>
  );
}

function BalanceDetails({ balance, isOwn }: { balance: SellerBalance; isOwn: boolean }): VNode {
  const {
    block,
    hold,
    currencies,
    new_seller_delay_ms: delayMs,
    stuck_orders: stuck,
    payout_schedule: schedule,
  } = balance;
  return (
    <>
      {block && (
        <div class="banner warn" role="status">
          <p>{t(`balance.block.${block}`)}</p>
          {hold && (
            <p data-testid="hold-reason">
              {t('balance.holdReason', { reason: hold.reason, when: when(hold.since_ms) })}
            </p>
          )}
        </div>
      )}
      {currencies.length === 0 && <p class="muted">{t('balance.empty')}</p>}
      {currencies.map((sums) => (
        <Fragment key={sums.currency}>
          {sums.net ? (
            <strong data-testid="net" data-minor={sums.net}>
              {t(sums.net > 0 ? 'balance.net.credit' : 'balance.net.debt', {
                amount: money(Math.abs(sums.net), sums.currency),
              })}
            </strong>
          ) : null}
          <Tiles sums={sums} />
          {isOwn && schedule && sums.owed > 0 && <DebtPayment sums={sums} />}
          <Upcoming sums={sums} />
        </Fragment>
      ))}
      {schedule && <Schedule schedule={schedule} />}
      {delayMs > 0 && (
        <p class="hint" data-testid="new-seller">
          {tn('balance.newSeller', Math.ceil(delayMs / DAY_MS))}
        </p>
      )}
      {stuck.length > 0 && (
        <div class="pay-box" data-testid="stuck-orders">
          <h3>{t('balance.stuck')}</h3>
          {stuck.map((order) => (
            <OrderLink key={order.number} order={order} isOwn={isOwn} />
          ))}
        </div>
      )}
    </>
  );
}

function Tiles({ sums }: { sums: SellerBalance['currencies'][number] }): VNode {
  const isDirect = usePaymentSetup()?.provider === 'direct';
  // With direct payments the site holds nothing, and with a provider it deducts its commission.
  const shown = FIGURES.filter((name) => sums[name] > 0 || (name === 'commission_owed') === isDirect);
  return (
    <dl class="balance-tiles">
      {shown.map((name) => (
        <div key={name}>
          <dt>{t(`balance.${name}`)}</dt>
          <dd class="money" data-balance={name} data-minor={sums[name]}>
            {money(sums[name], sums.currency)}
          </dd>
          {(!isDirect || name === 'commission_owed') && <dd class="muted small">{t(`balance.${name}.text`)}</dd>}
        </div>
      ))}
    </dl>
  );
}
