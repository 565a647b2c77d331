/** A form that changes the address of a wallet or an order, and marks the field that the server refuses. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type AddressField, blankAddress, cleanAddress, missingFields, refusedField } from '../../core/address';
import type { ShippingAddress } from '../../core/order';
import type { Wallet } from '../../core/payments';
import { t } from '../../i18n';
import { getWallet, saveAddress } from '../../net/payments';
import { type Editor, useEditor } from '../../state/editor';
import { byKey } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { AddressError, AddressForm, countryName } from './address';

const FIELDS = ['name', 'phone', 'line1', 'line2', 'city', 'region', 'postal_code', 'note'] as const;

interface Addressed {
  address?: ShippingAddress | null;
}

interface AddressEditorProps<R> {
  record: R;
  load: () => Promise<R>;
  write: (address: ShippingAddress, shown: R) => Promise<R>;
  onSaved: (saved: R) => void;
  submitLabel: string;
  children?: ComponentChildren;
}

export function toAddressDraft({ address }: Addressed) {
  const values = address ?? blankAddress(navigator.language);
  return { country: values.country, ...byKey(FIELDS, (field) => values[field] ?? '') };
}

/** The changes that were made to the address elsewhere. The form shows its refusals itself. */
export function AddressConflict<R>({ editor }: { editor: Editor<R, ReturnType<typeof toAddressDraft>> }): VNode {
  return (
    <EditorStatus
      editor={{ ...editor, problem: undefined }}
      labels={{
        ...byKey(FIELDS, (field) => t(`address.${field}`)),
        country: [t('address.country'), (code) => countryName(code)],
      }}
    />
  );
}

export function AddressEditor<R extends Addressed>(props: AddressEditorProps<R>): VNode {
  const { record, load, write, onSaved, submitLabel, children } = props;
  const editor = useEditor({ record, toDraft: toAddressDraft, load });
  const { draft: address, problem } = editor;
  const [invalid, setInvalid] = useState<AddressField[]>([]);
  const reject = (fields: AddressField[]): void => {
    setInvalid(fields);
    document.getElementById(`address-${fields[0]}`)?.focus();
  };
  const refused = refusedField(address, problem?.field);
  useEffect(() => refused && reject([refused]), [problem]);
  const submit = (event: Event): void => {
    event.preventDefault();
    const missing = missingFields(address);
    reject(missing);
    if (missing.length === 0) editor.save((shown) => write(cleanAddress(address), shown), onSaved);
  };
  const edit = (next: ShippingAddress): void => {
    setInvalid(invalid.filter((field) => next[field] === address[field]));
    editor.change(next);
  };
  return (
    <form class="stack" onSubmit={submit} noValidate>
      {children}
      <AddressForm address={address} invalid={invalid} onChange={edit} />
      <AddressConflict editor={editor} />
      {!refused && <AddressError problem={problem} />}
      <button type="submit" class="button big" aria-disabled={editor.isBusy}>
        {submitLabel}
      </button>
    </form>
  );
}

export const WalletAddressEditor = (props: Omit<AddressEditorProps<Wallet>, 'load' | 'write'>): VNode => (
  <AddressEditor {...props} load={getWallet} write={(address, { etag }) => saveAddress(address, etag)} />
);
