/** A row of chips that filter a list. One is selected. */
import type { VNode } from 'preact';

interface FilterChipsProps<T> {
  filters: readonly T[];
  current: T;
  label: string;
  name: (filter: T) => string;
  /** Zero is not shown. */
  count?: (filter: T) => number;
  onChange: (filter: T) => void;
}

export function FilterChips<T extends string | number>(props: FilterChipsProps<T>): VNode {
  const { filters, current, label, name, count, onChange } = props;
  return (
    <div class="chips" role="group" aria-label={label}>
      {filters.map((filter) => (
        <button
          key={filter}
          type="button"
          class="chip"
          aria-pressed={filter === current}
          data-filter={filter}
          onClick={() => onChange(filter)}
        >
          {name(filter)}
          {count?.(filter) ? <span class="digits">{count(filter)}</span> : null}
        </button>
      ))}
    </div>
  );
}
