/** The staff's credits that wait for an approval. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { creditDecisions, type PendingCredit } from '../../core/books';
import { money, t, when } from '../../i18n';
import { listNames } from '../../net/api';
import { isOperator, users } from '../../net/session';
import { findNames } from '../../state/names';
import { userName } from '../kit/names';
import { DecisionButtons, type DecisionsProps } from './decisions';

export function PendingCredits({ balance, onChange }: DecisionsProps): VNode | null {
  if (!balance.pending_credits?.length) return null;
  return (
    <div class="pay-box" data-testid="pending-credits">
      <h3>{t('credit.title')}</h3>
      <ul class="order-events">
        {balance.pending_credits.map((credit) => (
          <Credit key={credit.id} credit={credit} balance={balance} onChange={onChange} />
        ))}
      </ul>
    </div>
  );
}

function Credit({ credit, balance, onChange }: DecisionsProps & { credit: PendingCredit }): VNode {
  useEffect(() => void findNames([credit.by], listNames), []);
  const amount = money(credit.amount, credit.currency);
  const decisions = isOperator.value ? creditDecisions(credit, balance.seller, users.bidder.value?.id) : [];
  return (
    <li class="books-item" data-credit={credit.id}>
      <p class="event-head">
        <strong>{t(credit.action === 'debt_paid' ? 'balance.action.debt_paid' : 'balance.action.credit')}</strong>
        <span class="money">{amount}</span>
      </p>
      <p>{`${userName(credit.by)}: ${credit.reason}`}</p>
      <p class="muted small">{t('credit.due', { when: when(credit.due_ms) })}</p>
      <DecisionButtons decisions={decisions} credit={credit} balance={balance} onChange={onChange} />
    </li>
  );
}
