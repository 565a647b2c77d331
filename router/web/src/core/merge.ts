/** The three-way merge of a form's draft with a record that has changed since the form showed it. */

/** A field that somebody else changed. */
export interface Change<D> {
  field: keyof D;
  /** Whether the user changed it too, to something else. */
  isContested: boolean;
}

/** Structural equality of JSON values, in which an absent member equals a null one. */
export function isSame(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || !a || !b) return (a ?? null) === (b ?? null);
  return Object.keys({ ...a, ...b }).every((key) => isSame(Reflect.get(a, key), Reflect.get(b, key)));
}

/** Keeps each field that the user changed, and takes the others from `theirs`. A change that both made is not listed. */
export function mergeDrafts<D extends object>(base: D, mine: D, theirs: D): { merged: D; changes: Change<D>[] } {
  const merged = { ...mine };
  const changes: Change<D>[] = [];
  for (const field of Object.keys({ ...base, ...theirs }) as (keyof D)[]) {
    if (isSame(theirs[field], base[field]) || isSame(theirs[field], mine[field])) continue;
    const isContested = !isSame(mine[field], base[field]);
    if (!isContested) merged[field] = theirs[field];
    changes.push({ field, isContested });
  }
  return { merged, changes };
}

/** The lines of `text` that `other` lacks. */
export function linesOnlyIn(text: string, other: string): string {
  const known = new Set(other.split('\n'));
  return text
    .split('\n')
    .filter((line) => !known.has(line))
    .join('\n');
}
