/** The props that tie a control to one field of a draft. */

export interface Editable<D> {
  draft: D;
  change: (fields: Partial<D>) => void;
}

type FieldOf<D, V> = { [K in keyof D]: D[K] extends V ? K : never }[keyof D] & string;

export const textProps = <D>({ draft, change }: Editable<D>, field: FieldOf<D, string>) => ({
  name: field as string,
  value: draft[field] as string,
  onInput: ({ currentTarget }: { currentTarget: { value: string } }) =>
    change({ [field]: currentTarget.value } as Partial<D>),
});

export const checkboxProps = <D>({ draft, change }: Editable<D>, field: FieldOf<D, boolean>) => ({
  type: 'checkbox' as const,
  name: field as string,
  checked: draft[field] as boolean,
  onChange: () => change({ [field]: !draft[field] } as Partial<D>),
});

/** Edits a draft that is one field, or one row, of a larger one. */
export const partOf = <D>(draft: D, onChange: (draft: D) => void): Editable<D> => ({
  draft,
  change: (fields) => onChange({ ...draft, ...fields }),
});

/** An object with a member for each of `keys`. */
export const byKey = <K extends string, V>(keys: readonly K[], valueOf: (key: K) => V): Record<K, V> =>
  Object.fromEntries(keys.map((key) => [key, valueOf(key)])) as Record<K, V>;
