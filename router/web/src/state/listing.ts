/** An unsent listing form. Its text survives navigation and reloads, and its picked files survive navigation. */
import { useEffect, useState } from 'preact/hooks';
import { blankForm, defaultAmounts, type Form } from '../core/draft';
import type { Show } from '../core/show';
import { users } from '../net/session';
import { tabStore } from '../storage';
import { defaultCurrency } from './currency';
import { usePaymentSetup } from './payments';
import { guardUnload } from './unload';

export interface ListingDraft {
  form: Form;
  files: readonly File[];
  setForm: (form: Form) => void;
  setFiles: (files: readonly File[]) => void;
  /** Drops the files, and starts again from `form` or from a blank form. */
  reset: (form?: Form) => void;
}

const pickedFiles = new Map<string, readonly File[]>();

const load = (key: string): Partial<Form> | null => tabStore.getJson(key) as Partial<Form> | null;
const store = (key: string, form: Form | undefined): void => void tabStore.set(key, form && JSON.stringify(form));

/** `scope` tells a seller's forms apart. `initial` is used when nothing is stored. */
export function useListingDraft(scope: string, durationMs: number, initial?: Form, show?: Show): ListingDraft {
  const key = `rushroom.listing.${users.seller.peek()?.id}.${scope}`;
  const blank = () => blankForm(defaultCurrency(show), durationMs);
  const [form, showForm] = useState<Form>(() => ({ ...(initial ?? blank()), ...load(key) }));
  const [files, showFiles] = useState(pickedFiles.get(key) ?? []);
  const setForm = (next: Form | undefined) => {
    store(key, next);
    showForm(next ?? blank());
  };
  // The form can open before the card processor's currencies are known.
  const payable = usePaymentSetup()?.currencies;
  useEffect(() => {
    if (!initial && payable && !payable.includes(form.currency))
      showForm((shown) => ({ ...shown, ...defaultAmounts(defaultCurrency(show)) }));
  }, [payable]);
  // Closing the tab ends its storage.
  const isDescribed = (['title', 'description'] as const).some((field) => form[field] !== (initial?.[field] ?? ''));
  const isUnsent = isDescribed || files.length > 0;
  useEffect(() => (isUnsent ? guardUnload() : undefined), [isUnsent]);
  const setFiles = (next: readonly File[]) => {
    pickedFiles.set(key, next);
    showFiles(next);
  };
  const reset = (next?: Form) => {
    setFiles([]);
    setForm(next);
  };
  return { form, files, setForm, setFiles, reset };
}
