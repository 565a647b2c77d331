/** The editor of a seller's shipping zones and of the site's surcharges. */
import type { VNode } from 'preact';
import { useId } from 'preact/hooks';
import { COUNTRIES } from '../../core/address';
import { blankZone, MAX_ZONES, parseZones, type SiteShipping, zoneAreas, type ZoneDraft } from '../../core/zones';
import { locale, money, t } from '../../i18n';
import { useCurrencies } from '../../state/catalog';
import { defaultCurrency } from '../../state/currency';
import { Close, Plus, Trash } from '../icons';
import { plainOptions } from '../kit/options';
import { ErrorLine } from '../kit/states';
import { areaNames } from './names';
import '../../styles/zones.css';

const FEES = ['fee', 'additional_fee'] as const;

interface CountryListProps {
  label: string;
  hint?: string | undefined;
  value: string[];
  /** Countries that cannot be added. */
  without?: readonly string[];
  onChange: (countries: string[]) => void;
}

export function CountryList({ label, hint, value, without = [], onChange }: CountryListProps): VNode {
  const id = useId();
  const names = new Intl.DisplayNames(locale.value, { type: 'region' });
  const collator = new Intl.Collator(locale.value);
  const offered = COUNTRIES.filter((code) => !value.includes(code) && !without.includes(code)).map((code) => ({
    code,
    name: names.of(code) ?? code,
  }));
  offered.sort((a, b) => collator.compare(a.name, b.name));
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {value.length > 0 && (
        <div class="zone-countries">
          {value.map((code) => (
            <button
              key={code}
              type="button"
              class="chip"
              aria-label={t('zones.removeCountry', { country: areaNames([code]) })}
              onClick={() => onChange(value.filter((other) => other !== code))}
            >
              {areaNames([code])}
              <Close />
            </button>
          ))}
        </div>
      )}
      <select
        id={id}
        name="country"
        value=""
        onChange={(e) => onChange([...value, e.currentTarget.value].filter(Boolean))}
      >
        <option value="">{t('zones.addCountry')}</option>
        {offered.map(({ code, name }) => (
          <option key={code} value={code}>
            {name}
          </option>
        ))}
      </select>
      {hint && <p class="hint">{hint}</p>}
    </div>
  );
}

interface ZoneProps {
  zone: ZoneDraft;
  onChange: (zone: ZoneDraft) => void;
}

function ZonePlace({ zone, isSurcharge, onChange }: ZoneProps & { isSurcharge: boolean }): VNode {
  return (
    <>
      <CountryList
        label={t('zones.countries')}
        hint={isSurcharge || zone.countries.length > 0 ? undefined : t('zones.countriesHint')}
        value={zone.countries}
        onChange={(countries) => onChange({ ...zone, countries })}
      />
      {zone.countries.length === 1 && (
        <label class="field">
          {t('zones.prefixes')}
          <input
            name="prefixes"
            autocomplete="off"
            value={zone.prefixes}
            onInput={(e) => onChange({ ...zone, prefixes: e.currentTarget.value })}
          />
          <span class="hint">{t('zones.prefixesHint')}</span>
        </label>
      )}
      {!isSurcharge && (
        <label class="choice">
          <input
            type="checkbox"
            checked={zone.excluded}
            onChange={() => onChange({ ...zone, excluded: !zone.excluded })}
          />
          <span>{t('zones.exclude')}</span>
        </label>
      )}
    </>
  );
}

/** `path` is the zone's place in the request. */
function ZoneFees({ zone, path, onChange }: ZoneProps & { path: string }): VNode {
  const currencies = new Set([...useCurrencies(), zone.currency]);
  return (
    <div class="zone-fields" data-currency={zone.currency}>
      <label class="field">
        {t('zones.currency')}
        <select
          name="zone-currency"
          data-field={`${path}.currency`}
          value={zone.currency}
          onChange={(e) => onChange({ ...zone, currency: e.currentTarget.value })}
        >
          {plainOptions([...currencies])}
        </select>
      </label>
      {!zone.excluded &&
        FEES.map((name) => (
          <label key={name} class="field">
            {t(`zones.${name}`)}
            <input
              name={`zone-${name}`}
              data-field={`${path}.${name}`}
              inputMode="decimal"
              autocomplete="off"
              placeholder="0"
              value={zone[name]}
              onInput={(e) => onChange({ ...zone, [name]: e.currentTarget.value })}
            />
          </label>
        ))}
    </div>
  );
}

interface ZoneEditorProps {
  zones: ZoneDraft[];
  /** The currency of a new zone. */
  currency?: string | undefined;
  areSurcharges?: boolean;
  showErrors: boolean;
  onChange: (zones: ZoneDraft[]) => void;
}

export function ZoneEditor({ zones, currency, areSurcharges = false, showErrors, onChange }: ZoneEditorProps): VNode {
  const parsed = parseZones(zones, areSurcharges);
  const list = areSurcharges ? 'surcharges' : 'shipping_zones';
  const replace = (old: ZoneDraft) => (next: ZoneDraft) => onChange(zones.map((zone) => (zone === old ? next : zone)));
  return (
    <>
      {zones.map((zone, index) => (
        <fieldset key={index} class="zone stack" aria-label={t('zones.zone', { n: index + 1 })}>
          <div class="panel-head">
            <strong>{t('zones.zone', { n: index + 1 })}</strong>
            <button
              type="button"
              class="icon-button"
              aria-label={t('zones.remove')}
              onClick={() => onChange(zones.filter((other) => other !== zone))}
            >
              <Trash />
            </button>
          </div>
          <ZonePlace zone={zone} isSurcharge={areSurcharges} onChange={replace(zone)} />
          <ZoneFees zone={zone} path={`${list}[${index}]`} onChange={replace(zone)} />
        </fieldset>
      ))}
      {showErrors && typeof parsed === 'string' && <ErrorLine text={t(`zones.error.${parsed}`)} />}
      {zones.length < MAX_ZONES && (
        <p>
          <button
            type="button"
            class="button soft small"
            data-testid="add-zone"
            onClick={() => onChange([...zones, blankZone(currency ?? defaultCurrency())])}
          >
            <Plus />
            {t('zones.add')}
          </button>
        </p>
      )}
    </>
  );
}

export function SellerZones({ site, ...editor }: ZoneEditorProps & { site: SiteShipping }): VNode {
  const { home_countries: home, excluded_countries: excluded, surcharges } = site;
  const notes = [
    t('zones.sellerText'),
    home.length > 0 ? t('zones.homeNote', { countries: areaNames(home) }) : '',
    ...surcharges.map((zone) =>
      t('zones.surchargeNote', { area: areaNames(zoneAreas(zone)), fee: money(zone.fee, zone.currency) }),
    ),
    excluded.length > 0 ? t('zones.excludedNote', { countries: areaNames(excluded) }) : '',
  ];
  return (
    <section class="panel stack" data-testid="seller-zones">
      <div>
        <h2>{t('zones.title')}</h2>
        {notes.filter(Boolean).map((note) => (
          <p key={note} class="muted small">
            {note}
          </p>
        ))}
      </div>
      <ZoneEditor {...editor} />
    </section>
  );
}
