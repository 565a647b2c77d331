// The check that every editor must pass. dev/forms.test.ts fails for a form that no case names as its `source`.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import * as b from './browser.mjs';
import { eventually } from './eventually.mjs';

const isObject = (value) => typeof value === 'object' && value !== null;

/** The paths, such as `rates.0.country`, at which two JSON values differ. */
export function changedPaths(before, after, path = []) {
  if (!isObject(before) || !isObject(after)) return (before ?? null) === (after ?? null) ? [] : [path.join('.')];
  return Object.keys({ ...before, ...after }).flatMap((key) => changedPaths(before[key], after[key], [...path, key]));
}

/** Fails if the API's input schema has a field that `record` does not set, so that no test can leave a new one out. */
export function assertCoversSchema(name, record, except = []) {
  const { components } = JSON.parse(readFileSync(new URL('../../../../docs/openapi.json', import.meta.url), 'utf8'));
  const fields = Object.keys(components.schemas[name].properties).filter((field) => !except.includes(field));
  const unset = fields.filter((field) => !record[field]);
  assert.deepEqual(unset, [], `the record leaves fields of ${name} at their defaults`);
}

const enter = (control, value) => (typeof value === 'boolean' ? control.setChecked(value) : control.fill(value));
const entered = (control, value) => (typeof value === 'boolean' ? control.isChecked() : control.inputValue());

/**
 * Changes one field and saves, and expects nothing else to change. Then does so again while somebody else changes another
 * field, and expects a refusal that shows their change, and a second save that keeps both.
 *
 * - `open()` shows the editor on `page`, and `form` selects it. `read()` returns the stored record.
 * - `control` selects the field within the form. It gets each of the two `values`, which change the record at `path`.
 * - `interfere()` changes another field through the API. `difference` must match what the page then says.
 * - `volatile` names the members that every write changes. `confirms`: saving asks a question.
 */
export async function checkEditor(editor) {
  const { page, open, form, read, control, values, path, interfere, difference, volatile = [], confirms } = editor;
  const field = page.locator(form).locator(control);
  const changesSince = async (before) =>
    changedPaths(before, await read()).filter((one) => !['etag', ...volatile].includes(one.split('.').at(-1)));
  const submit = async () => {
    await page.locator(form).locator('button[type=submit]').first().click();
    if (confirms) await page.click(b.at('yes'));
  };
  const saveOnlyField = async (before) => {
    await submit();
    await eventually(`${path} is saved`, async () => (await changesSince(before)).includes(path));
    assert.deepEqual(await changesSince(before), [path]);
    await page.waitForSelector(`${form} [data-unsaved=true]`, { state: 'detached' });
  };

  const original = await read();
  await open();
  await enter(field, values[0]);
  await saveOnlyField(original);

  await open();
  await enter(field, values[1]);
  await interfere();
  const theirs = await read();
  await submit();
  assert.match(await page.innerText(b.at('conflict')), difference);
  assert.deepEqual(await changesSince(theirs), [], 'the outdated write changes nothing');
  assert.equal(await entered(field, values[1]), values[1]);
  await editor.onConflict?.();
  await saveOnlyField(theirs);
}
