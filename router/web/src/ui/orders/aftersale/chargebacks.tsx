/** Each chargeback's reason and deadline, and the seller's statement for the bank. Buyers do not see them. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { OrderPage } from '../../../core/order';
import { nameOf, t, when } from '../../../i18n';
import { type ChargebackDetails, listChargebacks, saveChargebackStatement } from '../../../net/aftersale';
import type { Hat as SessionRole } from '../../../net/session';
import { useSingleAction } from '../../../state/action';
import { usePolling } from '../../../state/polling';
import { ErrorLine } from '../../kit/states';
import { toast } from '../../kit/toast';

const POLL_MS = 60_000;
const STATEMENT_MAX_CHARS = 4_000;

export function Chargebacks({ order, session }: { order: OrderPage; session: SessionRole }): VNode {
  const { data: cases, reload } = usePolling(POLL_MS, (signal) => listChargebacks(order, session, signal), []);
  useEffect(reload, [order.chargeback, order.is_inquiry]);
  return (
    <>
      {cases?.map((details) => (
        <Chargeback
          key={details.id}
          details={details}
          isSeller={order.role === 'seller'}
          save={(text) => saveChargebackStatement(order, session, details.id, text).finally(reload)}
        />
      ))}
    </>
  );
}

interface ChargebackProps {
  details: ChargebackDetails;
  isSeller: boolean;
  save: (text: string) => Promise<unknown>;
}

function Chargeback({ details, isSeller, save }: ChargebackProps): VNode {
  const { status, statement, evidence_due_ms: deadlineMs, statement_due_ms: submissionMs } = details;
  const [draft, setDraft] = useState<string | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  const submit = (event: Event) => {
    event.preventDefault();
    run(() => save((draft ?? statement).trim()).then(() => toast(t('ui.saved'))));
  };
  const canWrite = isSeller && submissionMs != null;
  return (
    <section class="panel stack" data-testid="bank-case" data-status={status}>
      <div class="panel-head">
        <h2>{t('bankCase.title')}</h2>
        <span class={status === 'open' ? 'badge warn' : 'badge'}>{nameOf('bankCase.status', status)}</span>
      </div>
      <dl class="facts">
        <dt>{t('bankCase.reason')}</dt>
        <dd>{nameOf('bankCase.reason', details.reason || 'general')}</dd>
        {status === 'open' && deadlineMs != null && (
          <>
            <dt>{t('bankCase.deadline')}</dt>
            <dd>{when(deadlineMs)}</dd>
          </>
        )}
      </dl>
      {details.has_evidence && <p class="banner">{t('bankCase.submitted')}</p>}
      {submissionMs != null && <p class="banner warn">{t('bankCase.submission', { when: when(submissionMs) })}</p>}
      {canWrite && (
        <form class="stack" onSubmit={submit}>
          <label class="field">
            {t('bankCase.statement')}
            <textarea
              rows={5}
              maxLength={STATEMENT_MAX_CHARS}
              value={draft ?? statement}
              onInput={(event) => setDraft(event.currentTarget.value)}
            />
            <span class="hint">{t('bankCase.hint')}</span>
          </label>
          <button type="submit" class="button" aria-disabled={isBusy}>
            {t('bankCase.save')}
          </button>
        </form>
      )}
      {!canWrite && statement && (
        <div class="pay-box bank-statement">
          <h3>{t('bankCase.statement')}</h3>
          <p data-testid="bank-statement">{statement}</p>
        </div>
      )}
      {problem?.code === 'wrong_phase' ? <ErrorLine text={t('bankCase.tooLate')} /> : <ErrorLine problem={problem} />}
    </section>
  );
}
