/** The sheet that edits a listing. */
import type { ComponentChildren, VNode } from 'preact';
import { type Body, type Form, formOf, type OwnAuction } from '../../core/draft';
import { keepUntouched } from '../../core/lotedits';
import { parseMoney } from '../../core/money';
import { money, t } from '../../i18n';
import { editAuction, getOwnAuction } from '../../net/listings';
import { useEditor } from '../../state/editor';
import type { FieldLabels } from '../kit/conflict';
import { Sheet } from '../kit/dialog';
import { EditorStatus } from '../kit/editorstatus';
import { durationLabel } from './fields';
import { ListingForm } from './listingform';
import { MediaEditor } from './media';

function amountText(text: string, { currency }: Form): string {
  const parsed = parseMoney(text, currency);
  return parsed.ok ? money(parsed.minor, currency) : text;
}

const labels = (): FieldLabels<Form> => ({
  title: t('studio.field.title'),
  description: t('studio.field.description'),
  currency: t('studio.field.currency'),
  start: [t('studio.field.start'), amountText],
  step: [t('studio.field.step'), amountText],
  ladder: t('studio.field.ladder'),
  reserve: [t('studio.field.reserve'), amountText],
  buyNow: [t('studio.field.buyNow'), amountText],
  durationMs: [t('studio.field.duration'), durationLabel],
  preset: [t('studio.field.preset'), (preset) => t(`studio.preset.${preset}`)],
  rules: t('studio.preset.own'),
  level: [t('level.label'), (level) => (level ? t(`level.${level}`) : '')],
  pauseWithoutStream: t('studio.field.pauseStream'),
  approval: t('studio.field.approval'),
});

interface ListingEditorProps {
  auction: OwnAuction;
  onSaved?: (auction: OwnAuction) => void;
  onClose: () => void;
  title?: string;
  /** Calls `save` if `body` may replace `shown`. */
  beforeSave?: (shown: OwnAuction, body: Body, save: () => void) => Promise<void>;
  confirmAddingMedia?: () => Promise<boolean>;
  /** Shown above the form. */
  children?: ComponentChildren;
}

export function ListingEditor({
  auction,
  onSaved,
  onClose,
  title = t('studio.edit'),
  beforeSave,
  confirmAddingMedia,
  children,
}: ListingEditorProps): VNode {
  const editor = useEditor({ record: auction, toDraft: formOf, load: () => getOwnAuction(auction.id) });
  const finish = (saved: OwnAuction) => {
    onSaved?.(saved);
    onClose();
  };
  const submit = async (body: Body) => {
    const save = () => editor.save((shown) => editAuction(shown, keepUntouched(shown, body)), finish);
    await (beforeSave ? beforeSave(editor.shown, keepUntouched(editor.shown, body), save) : save());
  };
  return (
    <Sheet title={title} class="form-sheet" onClose={onClose}>
      {children}
      <ListingForm
        form={editor.draft}
        onChange={editor.change}
        media={<MediaEditor owner={auction.id} confirmAdding={confirmAddingMedia} />}
        status={<EditorStatus editor={editor} labels={labels()} />}
        isBusy={editor.isBusy}
        submitLabel="ui.save"
        onSubmit={submit}
      />
    </Sheet>
  );
}
