/** Placeholders for content that is loading, absent or failed to load. */
import type { ComponentChildren, VNode } from 'preact';
import type { Problem } from '../../core/types';
import { reason, t } from '../../i18n';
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

export const ErrorLine = ({ problem }: { problem: Problem | undefined }): VNode | null =>
  problem ? (
    <p class="field-error" role="alert">
      {reason(problem.code, problem)}
    </p>
  ) : null;

/** What follows a paginated list: its loading state, its error, or the button for the next page. */
export function PageEnd<T>({ list }: { list: Paged<T> }): VNode | null {
  if (list.isLoading && !list.items) return <SkeletonRows />;
  if (!list.problem && list.next === undefined) return null;
  return (
    <div class="page-end">
      <ErrorLine problem={list.problem} />
      <button type="button" class="button soft" data-testid="more" aria-disabled={list.isLoading} onClick={list.more}>
        {t(list.problem ? 'ui.retry' : 'ui.more')}
      </button>
    </div>
  );
}
