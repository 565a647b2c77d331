/** Placeholders for content that is loading or absent. */
import type { ComponentChildren, VNode } from 'preact';
import { t } from '../../i18n';

export function EmptyState({ icon, title, text, children }: { icon: VNode; title: string; text?: string; children?: ComponentChildren }): VNode {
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
      {Array.from({ length: count }, (_, index) => <div key={index} class="skeleton skeleton-row" />)}
    </div>
  );
}
