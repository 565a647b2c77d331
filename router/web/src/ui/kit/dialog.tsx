/** Modal dialogs on the native `<dialog>` element: a bottom sheet on phones, centered on wider screens. */
import { signal } from '@preact/signals';
import { type ComponentChildren, render, type VNode } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { t } from '../../i18n';
import { guardNavigation } from '../../state/navigation';
import { guardUnload } from '../../state/unload';
import { forgetEdits, hasUnsavedForm } from '../../state/unsaved';
import { Announcer } from '../announce';
import { Close } from '../icons';
import { GuardedButton } from './guarded';

/** Set by a page that is dark in either theme. */
export const dialogTheme = signal<'dark' | undefined>(undefined);

interface DialogProps {
  title: string;
  onClose: () => void;
  children: ComponentChildren;
  class?: string;
  role?: 'alertdialog';
  testId?: string;
}

/** Open while it is mounted. Escape, the close button and a click on the backdrop call `onClose`, after a question if it holds unsaved input. */
export function Dialog({ title, onClose, children, class: extra = '', role, testId }: DialogProps): VNode {
  const element = useRef<HTMLDialogElement>(null);
  const pressedBackdrop = useRef(false);
  const titleId = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    // Closing returns the focus to the element that opened the dialog.
    return () => dialog?.close();
  }, []);
  const close = (): void => {
    const dialog = element.current;
    if (!dialog || !hasUnsavedForm(dialog)) return onClose();
    // Escape has closed it already. A page cannot always cancel that.
    if (!dialog.open) dialog.showModal();
    confirmDiscard(onClose, dialog);
  };
  return (
    <dialog
      ref={element}
      class={`dialog ${extra}`}
      role={role}
      aria-labelledby={titleId}
      data-testid={testId}
      data-theme={dialogTheme.value}
      onClose={(event) => event.currentTarget.isConnected && close()}
      onPointerDown={(event) => (pressedBackdrop.current = event.target === event.currentTarget)}
      onClick={(event) => pressedBackdrop.current && event.target === event.currentTarget && close()}
    >
      <div class="dialog-head">
        <h2 id={titleId}>{title}</h2>
        <button type="button" class="icon-button" aria-label={t('ui.close')} onClick={close}>
          <Close />
        </button>
      </div>
      <Announcer />
      <div class="dialog-body">{children}</div>
    </dialog>
  );
}

/** A dialog for lists and long forms: a panel at the right edge on wide screens. */
export const Sheet = (props: DialogProps): VNode => <Dialog {...props} class={`sheet ${props.class ?? ''}`} />;

interface ConfirmProps {
  title: string;
  text?: string;
  yes: string;
  no?: string;
  danger?: boolean;
  onYes: () => void;
  onNo: () => void;
  children?: ComponentChildren;
}

/** Asks for confirmation. The focus starts on the safe choice, and a stray tap cannot confirm. */
export function Confirm({ title, text, yes, no, danger = false, onYes, onNo, children }: ConfirmProps): VNode {
  return (
    <Dialog title={title} onClose={onNo} class="question" role="alertdialog">
      {text && <p class="muted">{text}</p>}
      {children}
      <div class="dialog-actions">
        <button type="button" class="button soft" data-testid="no" autofocus onClick={onNo}>
          {no ?? t('ui.cancel')}
        </button>
        <GuardedButton
          meaning={`${title} ${yes}`}
          class={danger ? 'button danger' : 'button'}
          data-testid="yes"
          onClick={onYes}
        >
          {yes}
        </GuardedButton>
      </div>
    </Dialog>
  );
}

export type Question = Omit<ConfirmProps, 'onYes' | 'onNo'>;

/** Shows a `Confirm` from an event handler, and calls `proceed` if the user agrees. The caller needs no state for it. */
export function confirmAction(question: Question, proceed: () => void): void {
  const host = document.body.appendChild(document.createElement('div'));
  const close = (): void => {
    removeEventListener('popstate', close);
    render(null, host);
    host.remove();
  };
  const agree = (): void => {
    close();
    proceed();
  };
  // After Back, the page that asked is gone.
  addEventListener('popstate', close);
  render(<Confirm danger {...question} onYes={agree} onNo={close} />, host);
}

/** Calls `leave` at once if `scope` holds no unsaved input, and otherwise asks first. `data-question` rewords it. */
export function confirmDiscard(leave: () => void, scope: Element = document.body): void {
  if (!hasUnsavedForm(scope)) return leave();
  const title = scope.querySelector<HTMLElement>('[data-question]')?.dataset.question;
  confirmAction(
    { title: title ?? t('ui.unsaved'), yes: t('ui.discard'), no: t(title ? 'ui.cancel' : 'ui.keepEditing') },
    () => {
      forgetEdits(scope);
      leave();
    },
  );
}

/** Asks before a link, a tab, Back, a reload or closing the window drops unsaved input. */
export function guardUnsavedForms(): void {
  guardNavigation(confirmDiscard, () => hasUnsavedForm());
  guardUnload(hasUnsavedForm);
}
