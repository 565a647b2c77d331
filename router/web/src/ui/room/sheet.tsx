/** A sheet of the room. It is not modal: the video, the countdown and the bid button stay visible and usable. */
import type { ComponentChildren, VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { closeSheet } from '../../state/sheets';
import { Close } from '../icons';

interface RoomSheetProps {
  title: string;
  testId: string;
  /** For a form, which needs more than half of a phone's screen. */
  isTall?: boolean;
  children: ComponentChildren;
}

/**
 * A tap on a button leaves the focus in the field. Otherwise a phone would show the dock again between the press and
 * the release, which loses the tap and puts the bid button under the finger.
 */
function keepTyping(event: MouseEvent): void {
  const isTyping = document.activeElement?.matches('.room-sheet input');
  if (isTyping && (event.target as Element).closest('button')) event.preventDefault();
}

export function RoomSheet({ title, testId, isTall = false, children }: RoomSheetProps): VNode {
  const element = useRef<HTMLElement>(null);
  const titleId = useId();
  const [opener] = useState(document.activeElement);
  useLayoutEffect(() => {
    const sheet = element.current;
    // Escape belongs to a modal dialog or a later sheet, if one covers this sheet.
    const onKey = (event: KeyboardEvent) => {
      const isCovered = sheet?.matches(':has(~ .room-sheet)') || document.querySelector('dialog[open]');
      if (event.key !== 'Escape' || event.isComposing || isCovered) return;
      // The same key press would otherwise dismiss the question about unsaved input.
      event.preventDefault();
      closeSheet();
    };
    sheet?.focus({ preventScroll: true });
    document.addEventListener('keydown', onKey);
    return () => {
      document.removeEventListener('keydown', onKey);
      // The opener may be hidden until the sheet has left the document.
      queueMicrotask(() => document.activeElement === document.body && (opener as HTMLElement | null)?.focus());
    };
  }, [opener]);
  return (
    <section
      ref={element}
      class="room-sheet"
      role="dialog"
      aria-labelledby={titleId}
      tabIndex={-1}
      data-testid={testId}
      data-tall={isTall}
      onMouseDown={keepTyping}
    >
      <div class="room-sheet-head">
        <h2 id={titleId} class="truncate">
          {title}
        </h2>
        <button type="button" class="icon-button" aria-label={t('ui.close')} onClick={closeSheet}>
          <Close />
        </button>
      </div>
      <div class="room-panel" tabIndex={0}>
        {children}
      </div>
    </section>
  );
}
