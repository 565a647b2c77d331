/** Tabs whose selection is the `tab` query parameter, so that it survives a reload and can be linked to. */
import type { VNode } from 'preact';
import { navigate, path, query } from '../../state/navigation';

export function currentTab<T extends string>(tabs: readonly [T, ...T[]]): T {
  const named = new URLSearchParams(query.value).get('tab');
  return tabs.find((tab) => tab === named) ?? tabs[0];
}

export function Tabs<T extends string>({
  tabs,
  label,
  name,
  badge,
}: {
  tabs: readonly [T, ...T[]];
  label: string;
  name: (tab: T) => string;
  badge?: (tab: T) => string | undefined;
}): VNode {
  const current = currentTab(tabs);
  return (
    <div class="tabs" role="group" aria-label={label}>
      {tabs.map((tab) => (
        <button
          key={tab}
          type="button"
          aria-pressed={tab === current}
          data-list={tab}
          data-badge={badge?.(tab)}
          onClick={() => navigate(tab === tabs[0] ? path.value : `${path.value}?tab=${tab}`, { replace: true })}
        >
          {name(tab)}
        </button>
      ))}
    </div>
  );
}
