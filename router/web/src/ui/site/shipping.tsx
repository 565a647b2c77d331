/** The staff's panel for shipping by destination. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { parseZones, type SiteShipping, toZoneDraft } from '../../core/zones';
import { t } from '../../i18n';
import { getSiteShipping, saveSiteShipping } from '../../net/site';
import { useEditor } from '../../state/editor';
import { usePaged } from '../../state/paged';
import type { FieldLabels } from '../kit/conflict';
import { checkboxProps } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { areaNames, describeZones } from '../shipping/names';
import { CountryList, ZoneEditor } from '../shipping/zones';

export function ShippingPanel(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getSiteShipping(signal)] }));
  const saved = list.items?.[0];
  return saved ? <ShippingForm saved={saved} /> : <PageEnd list={list} />;
}

const toDraft = (shipping: SiteShipping) => ({
  enabled: shipping.enabled,
  home: shipping.home_countries,
  excluded: shipping.excluded_countries,
  zones: shipping.surcharges.map(toZoneDraft),
});

const fieldLabels = (): FieldLabels<ReturnType<typeof toDraft>> => ({
  enabled: t('zones.enable'),
  home: [t('zones.home'), areaNames],
  excluded: [t('zones.excluded'), areaNames],
  zones: [t('zones.surcharges'), describeZones],
});

function ShippingForm({ saved }: { saved: SiteShipping }): VNode {
  const editor = useEditor({ record: saved, toDraft, load: getSiteShipping });
  const { enabled, home, excluded, zones } = editor.draft;
  const [wasSubmitted, setSubmitted] = useState(false);
  const submit = (event: Event): void => {
    event.preventDefault();
    const surcharges = parseZones(zones, true);
    setSubmitted(typeof surcharges === 'string');
    if (typeof surcharges === 'string') return;
    editor.save(
      (shown) =>
        saveSiteShipping({ ...shown, enabled, home_countries: home, excluded_countries: excluded, surcharges }),
      () => toast(t('ui.saved')),
    );
  };
  return (
    <form class="panel stack" aria-labelledby="site-shipping" data-testid="site-shipping" onSubmit={submit}>
      <div>
        <h2 id="site-shipping">{t('zones.title')}</h2>
        <p class="muted small">{t('zones.siteText')}</p>
      </div>
      <label class="choice">
        <input {...checkboxProps(editor, 'enabled')} />
        <span>{t('zones.enable')}</span>
      </label>
      {(enabled || wasSubmitted) && (
        <>
          <CountryList
            label={t('zones.home')}
            hint={t('zones.homeHint')}
            value={home}
            without={excluded}
            onChange={(next) => editor.change({ home: next })}
          />
          <CountryList
            label={t('zones.excluded')}
            hint={t('zones.excludedHint')}
            value={excluded}
            without={home}
            onChange={(next) => editor.change({ excluded: next })}
          />
          <div>
            <h3>{t('zones.surcharges')}</h3>
            <p class="muted small">{t('zones.surchargesText')}</p>
          </div>
          <ZoneEditor
            zones={zones}
            areSurcharges
            showErrors={wasSubmitted}
            onChange={(next) => editor.change({ zones: next })}
          />
        </>
      )}
      <EditorStatus editor={editor} labels={fieldLabels()} />
      <p>
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('zones.save')}
        </button>
      </p>
    </form>
  );
}
