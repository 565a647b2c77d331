/** The region policy with the form that changes it, each region's share of the shards, and the measured round trips. */
import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Overview, RegionPolicy, Survival } from '../../core/cluster';
import { isSame, mergeDrafts } from '../../core/merge';
import {
  homeRegions,
  type RegionSummary,
  ROUND_TRIP_MAX_MS,
  roundTripMatrix,
  summarizeRegions,
} from '../../core/regions';
import { t } from '../../i18n';
import { canChange, nodes, openOperation } from '../../state/cluster';
import { formatNumber, nodeName, OperationButton, Section, Table } from './parts';

const KINDS = ['leader_region', 'markets'] as const;
const SURVIVALS: Survival[] = ['zone', 'region'];
const GROUPINGS = ['region', 'node'] as const;

interface ChoicesProps<T> {
  legend: string;
  name: string;
  options: readonly T[];
  value: T;
  onChange: (value: T) => void;
}

function Choices<T extends Survival | (typeof KINDS)[number]>({
  legend,
  name,
  options,
  value,
  onChange,
}: ChoicesProps<T>): VNode {
  return (
    <fieldset class="ops-choices">
      <legend>{legend}</legend>
      {options.map((one) => (
        <label key={one} class="choice">
          <input type="radio" name={name} value={one} checked={one === value} onChange={() => onChange(one)} />
          <span>
            {t(`cluster.policy.${one}`)}
            <span class="hint">{t(`cluster.policy.${one}Hint`)}</span>
          </span>
        </label>
      ))}
    </fieldset>
  );
}

interface PolicyDraft {
  kind: (typeof KINDS)[number];
  survive: Survival;
  picked: string[];
}

const toDraft = (policy: RegionPolicy | undefined): PolicyDraft => ({
  kind: policy?.leader_region === null ? 'markets' : 'leader_region',
  survive: policy?.survive ?? 'zone',
  picked: policy ? homeRegions(policy).toSorted() : [],
});

/** A draft that follows the stored policy, except in the choices that the user has made. */
function usePolicyDraft(policy: RegionPolicy | undefined) {
  const stored = toDraft(policy);
  const [state, setState] = useState({ base: stored, draft: stored, wasOvertaken: false });
  useLayoutEffect(() => {
    setState(({ base, draft }) => {
      const { merged } = mergeDrafts(base, draft, stored);
      return { base: stored, draft: merged, wasOvertaken: !isSame(merged, stored) };
    });
  }, [JSON.stringify(stored)]);
  const change = (fields: Partial<PolicyDraft>): void =>
    setState((before) => ({ ...before, draft: { ...before.draft, ...fields } }));
  return { ...state, change, isEdited: !isSame(state.draft, state.base) };
}

function PolicyForm({ policy, regions }: { policy: RegionPolicy | undefined; regions: string[] }): VNode {
  const { draft, change, isEdited, wasOvertaken } = usePolicyDraft(policy);
  const { kind, survive, picked } = draft;
  const isSingle = kind === 'leader_region';
  const chosen = regions.filter((region) => picked.includes(region)).slice(0, isSingle ? 1 : undefined);
  const toggle = (region: string): void =>
    change({
      picked: chosen.includes(region) ? chosen.filter((one) => one !== region) : [...chosen, region].toSorted(),
    });
  const setKind = (next: PolicyDraft['kind']): void =>
    change({ kind: next, picked: next === 'leader_region' ? chosen.slice(0, 1) : chosen });
  const submit = (event: Event): void => {
    event.preventDefault();
    const [region] = chosen;
    if (region !== undefined) openOperation(isSingle ? { kind, region, survive } : { kind, regions: chosen, survive });
  };
  return (
    <form class="stack" onSubmit={submit} data-testid="policy-form">
      <Choices legend={t('cluster.leaders')} name="kind" options={KINDS} value={kind} onChange={setKind} />
      <fieldset class="ops-regions">
        <legend>{t(isSingle ? 'cluster.homeRegion' : 'cluster.homeRegions')}</legend>
        {regions.map((region) => (
          <label key={region} class="check">
            {isSingle ? (
              <input
                type="radio"
                name="region"
                value={region}
                required
                checked={chosen.includes(region)}
                onChange={() => change({ picked: [region] })}
              />
            ) : (
              <input
                type="checkbox"
                name="regions"
                value={region}
                required={chosen.length === 0}
                checked={chosen.includes(region)}
                onChange={() => toggle(region)}
              />
            )}
            {region}
          </label>
        ))}
      </fieldset>
      <Choices
        legend={t('cluster.policy.survive')}
        name="survive"
        options={SURVIVALS}
        value={survive}
        onChange={(next) => change({ survive: next })}
      />
      <span hidden data-unsaved={String(isEdited)} />
      {wasOvertaken && (
        <p class="banner warn" role="status">
          {t('cluster.policy.changed')}
        </p>
      )}
      <div class="lever-row">
        <button type="submit" class="button" data-action="set_regions">
          {t('cluster.move.review')}
        </button>
        {policy && (
          <OperationButton look="soft" operation={{ kind: 'clear_regions' }}>
            {t('cluster.action.clear_regions')}
          </OperationButton>
        )}
      </div>
    </form>
  );
}

export function PolicyFacts({ policy }: { policy: RegionPolicy | undefined }): VNode {
  return policy ? (
    <dl class="facts ops-facts" data-testid="policy">
      <dt>{t('cluster.leaders')}</dt>
      <dd>{t(policy.leader_region === null ? 'cluster.policy.markets' : 'cluster.policy.leader_region')}</dd>
      <dt>{t(policy.leader_region === null ? 'cluster.homeRegions' : 'cluster.homeRegion')}</dt>
      <dd>{homeRegions(policy).join(', ')}</dd>
      <dt>{t('cluster.policy.survive')}</dt>
      <dd>{t(`cluster.policy.${policy.survive}`)}</dd>
    </dl>
  ) : (
    <p class="muted" data-testid="policy">
      {t('cluster.policy.none')}
    </p>
  );
}

function Policy({ policy, regions }: { policy: RegionPolicy | undefined; regions: RegionSummary[] }): VNode {
  const heads = [
    t('cluster.col.region'),
    `#${t('cluster.col.shardNodes')}`,
    `#${t('cluster.col.zones')}`,
    `#${t('cluster.leaders')}`,
  ];
  return (
    <Section title={t('cluster.policy')}>
      <PolicyFacts policy={policy} />
      <Table label={t('cluster.tab.regions')} heads={policy ? [...heads, `#${t('cluster.col.ledFromHome')}`] : heads}>
        {regions.map(({ region, shardNodes, zones, leaders, homeShards, ledFromHome }) => (
          <tr key={region} data-region={region}>
            <th scope="row">{region}</th>
            <td class="num">{shardNodes}</td>
            <td class="num">{zones}</td>
            <td class="num">{leaders}</td>
            {policy && (
              <td class={`num ${ledFromHome < homeShards ? 'tone-warn' : ''}`}>
                {homeShards > 0 ? t('cluster.progress.count', { done: ledFromHome, total: homeShards }) : '–'}
              </td>
            )}
          </tr>
        ))}
      </Table>
    </Section>
  );
}

function RoundTripCell({ ms }: { ms: number | undefined }): VNode {
  if (ms === undefined) return <td class="num faint">–</td>;
  if (ms === 0) return <td class="num faint">LAN</td>;
  return (
    <td class="num">
      {ms > ROUND_TRIP_MAX_MS && (
        <>
          <span class="badge warn">{t('cluster.roundTrips.tooFar')}</span>{' '}
        </>
      )}
      {formatNumber(ms)} ms
    </td>
  );
}

function RoundTrips(): VNode {
  const [grouping, setGrouping] = useState<(typeof GROUPINGS)[number]>('region');
  const { columns, rows } = roundTripMatrix(nodes.value, (node) =>
    grouping === 'region' ? node.region : `${nodeName(node.id)} · ${node.region}`,
  );
  const chips = (
    <div class="chips" role="group" aria-label={t('cluster.roundTrips.grouping')}>
      {GROUPINGS.map((one) => (
        <button
          key={one}
          type="button"
          class="chip"
          data-grouping={one}
          aria-pressed={one === grouping}
          onClick={() => setGrouping(one)}
        >
          {t(`cluster.roundTrips.${one}`)}
        </button>
      ))}
    </div>
  );
  return (
    <Section
      title={t('cluster.roundTrips')}
      hint={t('cluster.roundTrips.hint', { ms: ROUND_TRIP_MAX_MS })}
      tools={chips}
    >
      <Table
        label={t('cluster.roundTrips.table')}
        heads={[t('cluster.roundTrips.from'), ...columns.map((name) => `#${name}`)]}
      >
        {rows.map(({ name, ms }) => (
          <tr key={name}>
            <th scope="row">{name}</th>
            {columns.map((column, index) => (
              <RoundTripCell key={column} ms={ms[index]} />
            ))}
          </tr>
        ))}
      </Table>
    </Section>
  );
}

export function RegionsTab({ overview }: { overview: Overview }): VNode {
  const policy = overview.region_policy ?? undefined;
  const regions = summarizeRegions(nodes.value, overview.shards);
  const status = (
    <div class="stack">
      <Policy policy={policy} regions={regions} />
      <RoundTrips />
    </div>
  );
  if (!canChange.value) return status;
  return (
    <div class="ops-pair ops-top">
      {status}
      <Section title={t('cluster.policy.change')} hint={t('cluster.policy.changeHint')}>
        <PolicyForm policy={policy} regions={regions.map(({ region }) => region)} />
      </Section>
    </div>
  );
}
