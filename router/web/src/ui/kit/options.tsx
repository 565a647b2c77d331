/** The options of a `select` whose values are their own labels, such as currency codes. */
import type { VNode } from 'preact';

export const plainOptions = (values: readonly (string | number)[]): VNode[] =>
  values.map((value) => (
    <option key={value} value={value}>
      {value}
    </option>
  ));
