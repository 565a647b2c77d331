/** Tabs whose selection is the `tab` query parameter, so that it survives a reload and can be linked to. */
import type { VNode } from 'preact';
import { navigate, path, query } from '../../state/navigation';

export const namedTab = (): string | null => new URLSearchParams(query.value).get('tab');

export const currentTab = <T extends string>(tabs: readonly [T, ...T[]]): T =>
  tabs.find((tab) => tab === namedTab()) ?? tabs[0];

interface TabsProps<T> {
  tabs: readonly T[];
  current: T;
  label: string;
  name: (tab: T) => string;
  badge?: (tab: T) => string | undefined;
}

export function Tabs<T extends string>({ tabs, current, label, name, badge }: TabsProps<T>): VNode {
  return (
    <div class="tabs" role="group" aria-label={label}>
      {tabs.map((tab) => (
        <button
          key={tab}
          type="button"
          aria-pressed={tab === current}
          data-list={tab}
          data-badge={badge?.(tab)}
          onClick={() => navigate(`${path.value}?tab=${tab}`, { replace: true })}
        >
          {name(tab)}
        </button>
      ))}
    </div>
  );
}
