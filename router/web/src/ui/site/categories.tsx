/** The editor of the site's categories: their names in both languages, and their order. */
import type { VNode } from 'preact';
import { freshId } from '../../core/names';
import { t } from '../../i18n';
import { type Category, categoryName } from '../../state/catalog';
import { Down, Plus, Trash } from '../icons';
import { confirmAction } from '../kit/dialog';

const MAX_CATEGORIES = 30;

/** A new category has an empty `id` until it is saved, so `key` identifies its row. */
export type CategoryRow = Category & { key: string };

interface CategoryEditorProps {
  rows: CategoryRow[];
  onChange: (rows: CategoryRow[]) => void;
}

export function CategoryEditor({ rows, onChange }: CategoryEditorProps): VNode {
  const rename = (row: CategoryRow, field: 'name' | 'name_ko', value: string): void =>
    onChange(rows.map((one) => (one === row ? { ...row, [field]: value } : one)));
  const moveUp = (row: CategoryRow, index: number): void => {
    const others = rows.filter((one) => one !== row);
    others.splice(Math.max(0, index - 1), 0, row);
    onChange(others);
  };
  const remove = (row: CategoryRow): void => {
    const proceed = (): void => onChange(rows.filter((one) => one !== row));
    if (!row.id) return proceed();
    const title = t('siteadmin.category.removeAsk', { name: categoryName(row) });
    confirmAction({ title, text: t('siteadmin.category.removeText'), yes: t('siteadmin.category.removeYes') }, proceed);
  };
  return (
    <fieldset class="stack" aria-describedby="site-categories-hint" data-field="categories">
      <legend>{t('siteadmin.categories')}</legend>
      <p class="hint" id="site-categories-hint">
        {t('siteadmin.categories.hint')}
      </p>
      <ol class="plain-list">
        {rows.map((row, index) => (
          <li key={row.key} class="site-category">
            <input
              data-field={`categories[${index}] categories[${index}].name`}
              required
              maxLength={40}
              aria-label={t('siteadmin.category.name', { n: index + 1 })}
              value={row.name}
              onInput={(event) => rename(row, 'name', event.currentTarget.value)}
            />
            <input
              data-field={`categories[${index}].name_ko`}
              lang="ko"
              maxLength={40}
              aria-label={t('siteadmin.category.nameKo', { n: index + 1 })}
              placeholder="한국어"
              value={row.name_ko}
              onInput={(event) => rename(row, 'name_ko', event.currentTarget.value)}
            />
            <button
              type="button"
              class="icon-button site-up"
              data-again
              disabled={index === 0}
              aria-label={t('siteadmin.category.up', { n: index + 1 })}
              onClick={() => moveUp(row, index)}
            >
              <Down />
            </button>
            <button
              type="button"
              class="icon-button"
              aria-label={t('siteadmin.category.remove', { n: index + 1 })}
              onClick={() => remove(row)}
            >
              <Trash />
            </button>
          </li>
        ))}
      </ol>
      <p>
        <button
          type="button"
          class="button soft small"
          disabled={rows.length >= MAX_CATEGORIES}
          onClick={() => onChange([...rows, { key: freshId(), id: '', name: '', name_ko: '' }])}
        >
          <Plus />
          {t('siteadmin.category.add')}
        </button>
      </p>
    </fieldset>
  );
}
