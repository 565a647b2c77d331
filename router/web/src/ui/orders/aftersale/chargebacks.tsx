/** Each chargeback's reason and deadline, and the seller's statement for the bank. Buyers do not see them. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import type { OrderPage } from '../../../core/order';
import { nameOf, t, when } from '../../../i18n';
import { type ChargebackDetails, listChargebacks, saveChargebackStatement } from '../../../net/aftersale';
import type { Hat as SessionRole } from '../../../net/session';
import { useEditor } from '../../../state/editor';
import { usePolling } from '../../../state/polling';
import { textProps } from '../../kit/controls';
import { EditorStatus } from '../../kit/editorstatus';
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
          load={async () =>
            (await listChargebacks(order, session).finally(reload)).find(({ id }) => id === details.id) ?? details
          }
          save={(shown, text) => saveChargebackStatement(order, session, shown, text).finally(reload)}
        />
      ))}
    </>
  );
}

interface ChargebackProps {
  details: ChargebackDetails;
  isSeller: boolean;
  load: () => Promise<ChargebackDetails>;
  save: (shown: ChargebackDetails, text: string) => Promise<unknown>;
}

const toDraft = ({ statement }: ChargebackDetails) => ({ statement });

function Chargeback({ details, isSeller, load, save }: ChargebackProps): VNode {
  const { status, statement, evidence_due_ms: deadlineMs, statement_due_ms: submissionMs } = details;
  const editor = useEditor({ record: details, toDraft, load });
  const submit = (event: Event) => {
    event.preventDefault();
    editor.save(
      (shown) => save(shown, editor.draft.statement.trim()).then(load),
      () => toast(t('ui.saved')),
    );
  };
  const error = editor.problem?.code === 'wrong_phase' ? t('bankCase.tooLate') : undefined;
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
            <textarea rows={5} maxLength={STATEMENT_MAX_CHARS} {...textProps(editor, 'statement')} data-field="text" />
            <span class="hint">{t('bankCase.hint')}</span>
          </label>
          <EditorStatus editor={editor} labels={{ statement: t('bankCase.statement') }} error={error} />
          <button type="submit" class="button" aria-disabled={editor.isBusy}>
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
      {!canWrite && <ErrorLine problem={editor.problem} text={error} />}
    </section>
  );
}
