import { expect, it } from 'vitest';
import { changeCount, isAsPreviewed, MAX_UPLOAD_BYTES, mayBeUnsent, refusedAccountField, toBase64 } from '../bank';

it('uploads CP949 bytes unchanged, up to the size limit', () => {
  expect(toBase64(Uint8Array.of(0xc1, 0xa4, 0xbb, 0xf3))).toBe('waS78w==');
  expect(atob(toBase64(new Uint8Array(MAX_UPLOAD_BYTES)))).toHaveLength(MAX_UPLOAD_BYTES);
});

it('treats a file with any result as sent', () => {
  expect(mayBeUnsent({ status: 'open', transfers: 2, open: 2 })).toBe(true);
  expect(mayBeUnsent({ status: 'open', transfers: 2, open: 1 })).toBe(false);
});

it('counts only the rows that an import would change', () => {
  expect(changeCount(['paid', 'failed', 'returned', 'pending', 'unchanged'].map((effect) => ({ effect })))).toBe(3);
});

it('finds the field that a refusal names', () => {
  const problem = { code: 'invalid', title: '', status: 422 };
  expect(refusedAccountField({ ...problem, field: 'holder' })).toBe('holder');
  expect(refusedAccountField(problem)).toBeUndefined();
});

it('applies an import only if each row does what its preview showed, or nothing', () => {
  const previewed = [{ row: 2, effect: 'failed' }];
  expect(isAsPreviewed(previewed, previewed)).toBe(true);
  expect(isAsPreviewed(previewed, [{ row: 2, effect: 'unchanged' }])).toBe(true);
  expect(isAsPreviewed(previewed, [{ row: 2, effect: 'returned' }])).toBe(false);
});
