/** What the nodes' admission control is refusing, by priority class, and the scheduler lag that makes it do so. */
import type { VNode } from 'preact';
import type { Activity } from '../../core/cluster';
import { t } from '../../i18n';
import { activity } from '../../state/cluster';
import { formatNumber, NodeLink, Section, Table } from './parts';

type NodeActivity = Activity['nodes'][number];

/** From the highest priority to the lowest. */
const CLASSES = ['command', 'bid', 'order', 'read', 'join', 'listing', 'background'] as const;

const activityOf = (id: number): NodeActivity | undefined => activity.value?.nodes.find((node) => node.id === id);
const refusedPerS = (node: NodeActivity): number =>
  Object.values(node.refused_per_s ?? {}).reduce((sum, rate) => sum + rate, 0);

export function schedulerLagOf(id: number): string {
  const lagMs = activityOf(id)?.scheduler_lag_ms;
  return lagMs === undefined ? '–' : `${formatNumber(lagMs)} ms`;
}

export function refusalRateOf(id: number): string {
  const node = activityOf(id);
  return node?.refused_per_s ? formatNumber(refusedPerS(node)) : '–';
}

/** Renders nothing while no node refuses work. */
export function Shedding(): VNode | null {
  const shedding = activity.value?.nodes.filter((node) => refusedPerS(node) > 0) ?? [];
  if (shedding.length === 0) return null;
  const classes = CLASSES.map((name) => `#${t(`cluster.class.${name}`)}`);
  return (
    <Section title={t('cluster.shed')} hint={t('cluster.shed.hint')}>
      <Table label={t('cluster.shed')} heads={[t('cluster.col.node'), `#${t('cluster.col.lag')}`, ...classes]}>
        {shedding.map(({ id, refused_per_s: rates = {} }) => (
          <tr key={id} data-shedding={id}>
            <th scope="row">
              <NodeLink id={id} />
            </th>
            <td class="num">{schedulerLagOf(id)}</td>
            {CLASSES.map((name) => (
              <td key={name} class="num">
                {rates[name] ? <span class="badge warn">{formatNumber(rates[name])}</span> : '–'}
              </td>
            ))}
          </tr>
        ))}
      </Table>
    </Section>
  );
}
