/** An operator's decisions about a seller's balance. Each needs a reason, and one with an amount is confirmed. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import {
  amountLimit,
  availableDecisions,
  type BalanceAction,
  type Decision,
  decisionRequest,
  hasAmount,
  type PendingCredit,
  type SellerBalance,
} from '../../core/books';
import { freshId, isMember } from '../../core/names';
import { money, t } from '../../i18n';
import { ignoreNotFound } from '../../net/api';
import { changeBalance, getBalance } from '../../net/books';
import { isOperator, users } from '../../net/session';
import { lookUp } from '../../net/staff';
import { useSingleAction } from '../../state/action';
import { useCurrencies } from '../../state/catalog';
import { explainOutdated, type Facts } from '../../state/outdated';
import { usePaged } from '../../state/paged';
import { AmountInput } from '../amount';
import { Confirm, Dialog } from '../kit/dialog';
import { ignoreEnter, submitted } from '../kit/forms';
import { plainOptions } from '../kit/options';
import { ErrorLine, PageEnd, WarningBanner } from '../kit/states';
import { toast } from '../kit/toast';
import { MoneyError } from '../payments/refusal';

export interface DecisionsProps {
  balance: SellerBalance;
  onChange: (balance: SellerBalance) => void;
}

export function BalanceDecisions({ balance, onChange }: DecisionsProps): VNode | null {
  if (!isOperator.value) return null;
  if (balance.seller === users.bidder.value?.id) return <p class="hint">{t('balance.own')}</p>;
  return <DecisionButtons decisions={availableDecisions(balance)} balance={balance} onChange={onChange} />;
}

/** With a `credit`, the decision is about that waiting credit. */
type CreditProps = DecisionsProps & { credit?: PendingCredit };

function titleOf(decision: Decision, credit: PendingCredit | undefined): string {
  const name = t(`balance.action.${decision}`);
  return credit ? `${name}: ${money(credit.amount, credit.currency)}` : name;
}

export function DecisionButtons({ decisions, ...props }: CreditProps & { decisions: Decision[] }): VNode {
  const [open, setOpen] = useState<Decision | undefined>(undefined);
  return (
    <>
      <div class="order-buttons">
        {decisions.map((decision) => (
          <button
            key={decision}
            type="button"
            class="button soft small"
            data-decision={decision}
            aria-label={titleOf(decision, props.credit)}
            onClick={() => setOpen(decision)}
          >
            {t(`balance.action.${decision}`)}
          </button>
        ))}
      </div>
      {open && <DecisionDialog {...props} decision={open} onClose={() => setOpen(undefined)} />}
    </>
  );
}

const FIGURES = ['pending', 'held', 'available', 'owed', 'commission_owed'] as const;

const factsOf = ({ block, hold, currencies, pending_credits: credits }: SellerBalance): Facts => ({
  [t('staff.column.status')]: block === 'banned' ? t('balance.block.banned') : '',
  [t('balance.action.hold')]: hold?.reason,
  [t('credit.title')]: credits
    ?.map(({ amount, currency, reason }) => `${money(amount, currency)} (${reason})`)
    .join('\n'),
  ...Object.fromEntries(
    FIGURES.map((name) => [
      t(`balance.${name}`),
      currencies.map((sums) => money(sums[name], sums.currency)).join('\n'),
    ]),
  ),
});

function DecisionDialog(props: CreditProps & { decision: Decision; onClose: () => void }): VNode {
  const { decision, credit, onChange, onClose } = props;
  // Polling goes on behind the dialog.
  const [balance, setBalance] = useState(props.balance);
  // Sending again after a timeout repeats the key, so it cannot change the balance twice.
  const [key] = useState(() => freshId());
  const [reviewed, review] = useState<BalanceAction | undefined>(undefined);
  const { problem, run } = useSingleAction();
  const refresh = async (): Promise<SellerBalance> => {
    const current = await getBalance(balance.seller);
    setBalance(current);
    onChange(current);
    return current;
  };
  const send = (request: BalanceAction) =>
    run(async () => {
      const next = await changeBalance(balance, { ...request, ...(credit && { credit: credit.id }) }, key).catch(
        explainOutdated(balance, refresh, factsOf),
      );
      const isWaiting = next.pending_credits?.some(
        ({ amount, reason }) => amount === request.amount && reason === request.reason,
      );
      onChange(next);
      toast(t(isWaiting ? 'credit.waits' : 'ui.saved'));
      onClose();
    });
  const title = t(`balance.action.${decision}`);
  return (
    <>
      <Dialog title={titleOf(decision, credit)} testId="decision" onClose={onClose}>
        <DecisionForm decision={decision} balance={balance} onSubmit={hasAmount(decision) ? review : send}>
          {decision === 'release' && <BanNotice key={balance.etag} seller={balance.seller} />}
          {!hasAmount(decision) && <ErrorLine problem={problem} />}
        </DecisionForm>
      </Dialog>
      {reviewed?.amount && reviewed.currency && (
        <Confirm
          title={`${title}: ${money(Math.abs(reviewed.amount), reviewed.currency)}`}
          text={t(`balance.warn.${decision}`)}
          yes={title}
          no={t('order.back')}
          onYes={() => send(reviewed)}
          onNo={() => review(undefined)}
        >
          <MoneyError problem={problem} currency={reviewed.currency} />
        </Confirm>
      )}
    </>
  );
}

/** A release also waives a ban, which a balance on hold does not report. */
function BanNotice({ seller }: { seller: string }): VNode | null {
  const list = usePaged(async () => ({ items: isMember(seller) ? [await lookUp(seller).catch(ignoreNotFound)] : [] }));
  const why = list.items?.[0]?.blocked;
  if (list.problem) return <PageEnd list={list} />;
  return why == null ? null : <WarningBanner text={t('staff.banned', { why })} />;
}

interface DecisionFormProps {
  decision: Decision;
  balance: SellerBalance;
  onSubmit: (request: BalanceAction) => void;
  children: ComponentChildren;
}

function DecisionForm({ decision, balance, onSubmit, children }: DecisionFormProps): VNode {
  const known = new Set([...balance.currencies.map((sums) => sums.currency), ...useCurrencies()]);
  const currencies = [...known].filter((code) => amountLimit(decision, balance, code) > 0);
  const [currency, setCurrency] = useState(currencies[0] ?? 'USD');
  const [amount, setAmount] = useState('');
  const [error, setError] = useState<'invalid' | 'too_large' | undefined>(undefined);
  const submit = (event: Event) => {
    const request = decisionRequest(decision, { reason: submitted(event)('reason'), currency, amount }, balance);
    if (typeof request === 'string') setError(request);
    else onSubmit(request);
  };
  const isShared = hasAmount(decision) || decision === 'hold';
  return (
    <form class="stack" onSubmit={submit}>
      <p class="muted">{t(`balance.warn.${decision}`)}</p>
      {hasAmount(decision) && (
        <div class="field-pair">
          <label class="field">
            {t('search.currency')}
            <select name="currency" value={currency} onChange={(event) => setCurrency(event.currentTarget.value)}>
              {plainOptions(currencies)}
            </select>
          </label>
          <label class="field">
            {t('balance.amount')}
            <AmountInput
              name="amount"
              currency={currency}
              value={amount}
              aria-invalid={error !== undefined}
              aria-describedby={error && 'decision-error'}
              onValue={(next) => {
                setAmount(next);
                setError(undefined);
              }}
            />
          </label>
        </div>
      )}
      {error && (
        <p class="field-error" id="decision-error" role="alert">
          {t(`balance.amount.${error}`, { amount: money(amountLimit(decision, balance, currency), currency) })}
        </p>
      )}
      <label class="field">
        {t('balance.reason')}
        <input name="reason" required pattern=".*\S.*" maxLength={200} autocomplete="off" onKeyDown={ignoreEnter} />
        <span class="hint">{t(isShared ? 'balance.reason.shared' : 'balance.reason.private')}</span>
      </label>
      {children}
      <button type="submit" class={decision === 'refund_unshipped' ? 'button big danger' : 'button big'}>
        {t(hasAmount(decision) ? 'wallet.continue' : `balance.action.${decision}`)}
      </button>
    </form>
  );
}
