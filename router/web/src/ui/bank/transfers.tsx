/** The transfers of a bank file, whose results an operator can record one by one. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { BankFile, BankTransfer } from '../../core/bank';
import { money, t } from '../../i18n';
import { getBankFile, recordBankResults } from '../../net/bank';
import { isOperator } from '../../net/session';
import { type Facts, outdatedRefusal } from '../../state/outdated';
import { DecisionDialog, ReasonField, StatusBadge, statusName } from './parts';

type Mark = 'paid' | 'failed' | 'returned';

interface Decision {
  transfer: BankTransfer;
  mark: Mark;
}

/** By the transfer's status. */
const MARKS: Record<string, Mark[]> = { exported: ['paid', 'failed'], paid: ['returned'] };

const payee = (transfer: BankTransfer): string => transfer.holder ?? transfer.seller;

const factsOf = ({ status }: BankTransfer): Facts => ({ [t('staff.column.status')]: statusName(status) });

export function TransferList({ file, onChange }: { file: BankFile; onChange: (file: BankFile) => void }): VNode {
  const { id, currency } = file.summary;
  const [asking, setAsking] = useState<Decision | undefined>(undefined);
  // The server takes a failure after a payment for a return, and a bank file has no version to send.
  const refuseIfChanged = async ({ transfer, mark }: Decision): Promise<void> => {
    const latest = await getBankFile(id);
    const current = latest.transfers.find(({ reference }) => reference === transfer.reference);
    if (!current || [transfer.status, mark].includes(current.status)) return;
    onChange(latest);
    if (current.status === 'paid')
      setAsking((open) => (open?.transfer === transfer ? { transfer: current, mark: 'returned' } : open));
    throw outdatedRefusal(factsOf(transfer), factsOf(current));
  };
  const record = async ({ transfer, mark }: Decision, reason: string): Promise<void> => {
    await refuseIfChanged({ transfer, mark });
    const { reference } = transfer;
    const outcome = mark === 'paid' ? 'paid' : 'failed';
    onChange(await recordBankResults(id, { results: [{ reference, outcome, reason }] }));
  };
  return (
    <section class="panel stack">
      <h3>{t('bankFile.transfers')}</h3>
      <ul>
        {file.transfers.map((transfer) => (
          <TransferRow key={transfer.reference} transfer={transfer} currency={currency} onAsk={setAsking} />
        ))}
      </ul>
      {asking && (
        <DecisionDialog
          title={t(`bankFile.mark.${asking.mark}`)}
          text={t(asking.mark === 'paid' ? 'bankFile.paid.text' : 'bankFile.failed.text')}
          onConfirm={(value) => record(asking, value('reason'))}
          onClose={() => setAsking(undefined)}
        >
          <strong>{`${payee(asking.transfer)} · ${money(asking.transfer.amount, currency)}`}</strong>
          {asking.mark !== 'paid' && <ReasonField label={t('bankFile.failed.reason')} />}
        </DecisionDialog>
      )}
    </section>
  );
}

interface TransferRowProps {
  transfer: BankTransfer;
  currency: string;
  onAsk: (decision: Decision) => void;
}

function TransferRow({ transfer, currency, onAsk }: TransferRowProps): VNode {
  const { reference, status, amount } = transfer;
  return (
    <li
      class="staff-row"
      data-reference={reference}
      data-seller={transfer.seller}
      data-status={status}
      data-minor={amount}
    >
      <div class="staff-row-text" id={reference}>
        <a href={`/staff?tab=books&seller=${transfer.seller}`}>{payee(transfer)}</a>
        <p class="hint">{[reference, transfer.bank_code, transfer.masked_number].filter(Boolean).join(' · ')}</p>
        {transfer.reason && <p class="small">{transfer.reason}</p>}
      </div>
      <span class="money">{money(amount, currency)}</span>
      <StatusBadge status={status} />
      {isOperator.value &&
        MARKS[status]?.map((mark) => (
          <button
            key={mark}
            type="button"
            class="button soft small"
            data-verb={mark}
            aria-describedby={reference}
            onClick={() => onAsk({ transfer, mark })}
          >
            {t(`bankFile.mark.${mark}`)}
          </button>
        ))}
    </li>
  );
}
