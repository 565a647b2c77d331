/** Placeholders for content that is loading, absent or failed to load. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Problem } from '../../core/types';
import { reason, t, withStrings } from '../../i18n';
import type { Paged } from '../../state/paged';

export function EmptyState({
  icon,
  title,
  text,
  children,
}: {
  icon: VNode;
  title: string;
  text?: string;
  children?: ComponentChildren;
}): VNode {
  return (
    <div class="empty-state">
      <span class="empty-icon">{icon}</span>
      <p class="empty-title">{title}</p>
      {text && <p class="muted">{text}</p>}
      {children}
    </div>
  );
}

export function SkeletonRows({ count = 3 }: { count?: number }): VNode {
  return (
    <div class="stack" role="status" aria-label={t('ui.loading')}>
      {Array.from({ length: count }, (_, index) => (
        <div key={index} class="skeleton skeleton-row" />
      ))}
    </div>
  );
}

/**
 * Shows `text`, or else the problem's reason, or nothing. If the problem names a field, and the form has a control with
 * that `name` or `data-field`, the message moves there and includes the limit.
 */
export function ErrorLine({
  problem,
  text,
}: {
  problem?: Problem | undefined;
  text?: string | undefined;
}): VNode | null {
  const shown = text ?? (problem && reason(problem.code, problem));
  const line = useRef<HTMLParagraphElement>(null);
  const [moved, setMoved] = useState<Problem | undefined>(undefined);
  useEffect(() => {
    let undo: (() => void) | undefined;
    let isCurrent = true;
    if (line.current?.closest('form')) line.current.scrollIntoView({ block: 'nearest' });
    if (problem?.field)
      withStrings(import('./refusal'), 'forms').then(
        ({ showAtField }) => {
          undo = isCurrent && line.current ? showAtField(line.current, problem, text) : undefined;
          return undo && setMoved(problem);
        },
        // The line stays where it is.
        () => undefined,
      );
    return () => {
      isCurrent = false;
      undo?.();
    };
  }, [problem]);
  return shown && !(problem && problem === moved) ? (
    <p ref={line} class="field-error" role="alert">
      {shown}
    </p>
  ) : null;
}

export const WarningBanner = ({ text }: { text: string }): VNode => (
  <p class="banner warn" role="status">
    {text}
  </p>
);

/** What follows a paginated list: its loading state, its error, the button for the next page, or `empty`. */
export function PageEnd<T>({ list, empty }: { list: Paged<T>; empty?: VNode }): VNode | null {
  if (list.isLoading && !list.items) return <SkeletonRows />;
  if (!list.problem && list.next === undefined) return list.items?.length === 0 ? (empty ?? null) : null;
  return (
    <div class="page-end">
      <ErrorLine problem={list.problem} />
      <button type="button" class="button soft" data-testid="more" aria-disabled={list.isLoading} onClick={list.more}>
        {t(list.problem ? 'ui.retry' : 'ui.more')}
      </button>
    </div>
  );
}
