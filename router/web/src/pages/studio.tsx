/** The seller's pages: the studio's home, the form for a new listing, and the live studio of a stand-alone auction. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Body, formOf } from '../core/draft';
import { href } from '../core/routes';
import { t, withStrings } from '../i18n';
import { createDraft, editAuction } from '../net/listings';
import { users } from '../net/session';
import { again } from '../state/again';
import { site } from '../state/branding';
import { useTitle } from '../state/chrome';
import { Creation } from '../state/creation';
import { rememberCurrency } from '../state/currency';
import { useListingDraft } from '../state/listing';
import { navigate, query } from '../state/navigation';
import { startUploads } from '../state/uploads';
import { Back } from '../ui/icons';
import { lazy } from '../ui/kit/lazy';
import { StudioHome } from '../ui/studio/home';
import { KeepsDraft, ListingForm } from '../ui/studio/listingform';
import { MediaPicker } from '../ui/studio/media';
import { photosOfLot } from '../ui/studio/sharedmedia';
import { StudioWelcome } from '../ui/studio/welcome';
import '../styles/studio.css';
import '../styles/studio-live.css';

const DEFAULT_DURATION_MS = 120_000;
const AuctionStudio = lazy(async () => (await import('../ui/studio/auction')).AuctionStudio);
const SellerGate = lazy(async () => (await withStrings(import('../ui/site/application'), 'onboarding')).SellerGate);
const SellerListsPage = lazy(async () => (await withStrings(import('../ui/prepare/sellerlists'), 'moderation')).SellerListsPage);

export default function Studio({ id }: { id?: string }): VNode {
  const seller = users.seller.value?.id;
  const isNewListing = new URLSearchParams(query.value).get('new') === 'listing';
  useTitle(t(isNewListing ? 'studio.new' : 'studio.title'));
  if (seller === undefined) return <StudioWelcome />;
  // A seller whose approval is revoked can still pause and cancel a running auction.
  if (id !== undefined) return <AuctionStudio key={seller} id={id} />;
  if (new URLSearchParams(query.value).has('moderation')) return <SellerListsPage key={seller} seller={seller} />;
  const page = isNewListing ? <NewListing key={seller} /> : <StudioHome seller={seller} />;
  return site.value.selling === 'approval' ? <SellerGate key={seller}>{page}</SellerGate> : page;
}

function NewListing(): VNode {
  const [original] = useState(() => again.peek());
  useEffect(() => {
    again.value = undefined;
    document.querySelector<HTMLElement>('main h1')?.focus({ preventScroll: true });
  }, []);
  const draft = useListingDraft(original?.id ?? 'new', DEFAULT_DURATION_MS, original && formOf(original));
  const [creation] = useState(() => new Creation(createDraft, editAuction));
  const create = async (body: Body) => {
    const files = original && draft.files.length === 0 ? await photosOfLot(original.id) : draft.files;
    const { id } = await creation.submit({ ...body, ...(original && { relist_of: original.id }) });
    rememberCurrency(body.currency);
    void startUploads(id, files);
    draft.reset();
    navigate(href({ page: 'studio', id }), { replace: true });
  };
  return (
    <div class="studio-new">
      <a class="back" href="/studio"><Back />{t('studio.title')}</a>
      <h1 tabIndex={-1}>{t('studio.new')}</h1>
      <ListingForm form={draft.form} onChange={draft.setForm} media={<MediaPicker original={original?.id} files={draft.files} onChange={draft.setFiles} />} status={<KeepsDraft />} submitLabel="studio.create" onSubmit={create} />
    </div>
  );
}
