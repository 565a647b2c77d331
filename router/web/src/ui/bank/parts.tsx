/** Pieces shared by the staff's views of bank files. */
import type { ComponentChildren, VNode } from 'preact';
import { MAX_UPLOAD_BYTES, toBase64 } from '../../core/bank';
import type { Problem } from '../../core/types';
import { nameOf, t } from '../../i18n';
import { Refused } from '../../net/api';
import { useSingleAction } from '../../state/action';
import { Dialog } from '../kit/dialog';
import { ignoreEnter, submitted } from '../kit/forms';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';

const TONES: Record<string, string> = {
  open: 'warn',
  exported: 'warn',
  settled: 'good',
  paid: 'good',
  failed: 'bad',
  returned: 'bad',
};

export const FILES_PATH = '/staff?tab=payouts';
export const filePath = (id: string): string => `${FILES_PATH}&file=${id}`;

/** Of a file, a transfer or an imported row. A later release may add states. */
export const statusName = (status: string): string => nameOf('bankFile.status', status);

export function StatusBadge({ status }: { status: string }): VNode {
  return <span class={`badge ${TONES[status] ?? ''}`}>{statusName(status)}</span>;
}

/** Adds the server's own explanation, which names the file or the transfer. */
export function BankError({ problem }: { problem: Problem | undefined }): VNode {
  return (
    <>
      <ErrorLine problem={problem} />
      {problem?.detail && (
        <p class="hint" lang="en" role="alert">
          {problem.detail}
        </p>
      )}
    </>
  );
}

/** A file's bytes in Base64. */
export async function readUpload(file: File): Promise<string> {
  if (file.size > MAX_UPLOAD_BYTES)
    throw new Refused({ code: 'bank_file_too_large', title: t('bankFile.error.too_large'), status: 413 });
  return toBase64(new Uint8Array(await file.arrayBuffer()));
}

interface DecisionDialogProps {
  title: string;
  text: string;
  /** Gets a reader of the fields in `children`. The dialog closes if it succeeds. */
  onConfirm: (value: (name: string) => string) => Promise<void>;
  onClose: () => void;
  children?: ComponentChildren;
}

/** Confirms a step that cannot be undone, and stays open if the server refuses it. */
export function DecisionDialog({ title, text, onConfirm, onClose, children }: DecisionDialogProps): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const submit = (event: Event): void => {
    const value = submitted(event);
    run(() => onConfirm(value).then(onClose));
  };
  return (
    <Dialog title={title} testId="bank-decision" onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <p class="muted">{text}</p>
        {children}
        <BankError problem={problem} />
        <div class="dialog-actions">
          <button type="button" class="button soft" onClick={onClose}>
            {t('ui.close')}
          </button>
          <GuardedButton
            meaning={`${title} ${text}`}
            type="submit"
            class="button"
            data-testid="yes"
            aria-disabled={isBusy}
          >
            {t('bankFile.confirm')}
          </GuardedButton>
        </div>
      </form>
    </Dialog>
  );
}

export const ReasonField = ({ label }: { label: string }): VNode => (
  <label class="field">
    {label}
    <input name="reason" required maxLength={200} autocomplete="off" onKeyDown={ignoreEnter} />
  </label>
);
