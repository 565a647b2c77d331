/** The list of nodes, and one node's panel with its operations. */
import type { VNode } from 'preact';
import type { NodeView, Overview } from '../../core/cluster';
import { t } from '../../i18n';
import { activity, canChange, closeDialog, nodes, openOperation, versions } from '../../state/cluster';
import { Sheet } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { formatNumber, LoadMeter, NodeLink, nodeName, Section, StatusBadge, Table } from './parts';
import { refusalRateOf, schedulerLagOf } from './shedding';

const buildOf = (id: number): string => versions.value?.nodes.find((node) => node.id === id)?.build || '–';
const loadOf = (node: NodeView, kind: 'sockets' | 'viewers'): VNode => (
  <LoadMeter load={node.alive ? node[kind] : null} />
);

function bidRateOf(id: number): string {
  const rate = activity.value?.nodes.find((node) => node.id === id)?.bids_per_s;
  return rate === undefined ? '–' : formatNumber(rate);
}

export function NodesTab(): VNode {
  const heads = [
    t('cluster.col.node'),
    t('cluster.col.status'),
    t('cluster.col.roles'),
    t('cluster.col.location'),
    `#${t('cluster.replicas')}`,
    `#${t('cluster.leaders')}`,
    `#${t('cluster.bidRate')}`,
    `#${t('cluster.col.refused')}`,
    t('cluster.chart.sockets'),
    t('cluster.chart.video'),
    t('cluster.col.build'),
  ];
  return (
    <Section title={t('cluster.tab.nodes')} hint={t('cluster.nodes.hint')}>
      <Table label={t('cluster.tab.nodes')} heads={heads}>
        {nodes.value.map((node) => (
          <tr
            key={node.id}
            data-node={node.id}
            data-alive={node.alive}
            data-status={node.status}
            data-replicas={node.replicas}
          >
            <th scope="row">
              <NodeLink id={node.id} />
            </th>
            <td>
              <StatusBadge status={node.status} />
            </td>
            <td>{node.roles.join(', ')}</td>
            <td>
              {node.region} · {node.zone}
            </td>
            <td class="num">{node.isStateless ? '–' : node.replicas}</td>
            <td class="num">{node.isStateless ? '–' : node.leaders}</td>
            <td class="num">{bidRateOf(node.id)}</td>
            <td class="num">{refusalRateOf(node.id)}</td>
            <td>{loadOf(node, 'sockets')}</td>
            <td>{loadOf(node, 'viewers')}</td>
            <td class="faint">{buildOf(node.id)}</td>
          </tr>
        ))}
      </Table>
    </Section>
  );
}

function actionsFor(node: NodeView, overview: Overview): ('drain' | 'resume' | 'decommission')[] {
  const standing = overview.nodes.find(({ id }) => id === node.id)?.standing;
  if (!canChange.value || standing === undefined || standing === 'decommissioned') return [];
  return [standing === 'active' ? 'drain' : 'resume', 'decommission'];
}

export function NodePanel({ id, overview }: { id: number; overview: Overview }): VNode {
  const node = nodes.value.find((one) => one.id === id);
  if (!node)
    return (
      <Sheet title={nodeName(id)} onClose={closeDialog}>
        <p class="muted">{t('cluster.refusal.unknown_node')}</p>
      </Sheet>
    );
  return (
    <Sheet title={nodeName(id)} onClose={closeDialog} class="ops" testId="node-panel">
      <dl class="facts ops-facts">
        <dt>{t('cluster.col.status')}</dt>
        <dd>
          <StatusBadge status={node.status} />
        </dd>
        <dt>{t('cluster.col.roles')}</dt>
        <dd>{node.roles.join(', ')}</dd>
        <dt>{t('cluster.col.location')}</dt>
        <dd>
          {node.region} · {node.zone}
        </dd>
        <dt>HTTP</dt>
        <dd>
          <code>{node.http}</code>
        </dd>
        <dt>gRPC</dt>
        <dd>
          <code>{node.grpc}</code>
        </dd>
        {!node.isStateless && (
          <>
            <dt>{t('cluster.col.build')}</dt>
            <dd>{buildOf(id)}</dd>
            <dt>{t('cluster.weight')}</dt>
            <dd>{node.weight}</dd>
            <dt>{t('cluster.replicas')}</dt>
            <dd>{node.replicas}</dd>
            <dt>{t('cluster.leaders')}</dt>
            <dd>{node.leaders}</dd>
          </>
        )}
        <dt>{t('cluster.bidRate')}</dt>
        <dd>{bidRateOf(id)}</dd>
        <dt>{t('cluster.col.refused')}</dt>
        <dd>{refusalRateOf(id)}</dd>
        <dt>{t('cluster.col.lag')}</dt>
        <dd>{schedulerLagOf(id)}</dd>
        <dt>{t('cluster.chart.sockets')}</dt>
        <dd>{loadOf(node, 'sockets')}</dd>
        <dt>{t('cluster.chart.video')}</dt>
        <dd>{loadOf(node, 'viewers')}</dd>
      </dl>
      {node.isStateless && <p class="hint">{t('cluster.stateless.hint')}</p>}
      <ul class="ops-actions">
        {actionsFor(node, overview).map((action) => (
          <li key={action}>
            <p class="hint">{t(`cluster.hint.${action}`)}</p>
            <GuardedButton
              meaning={id}
              class={`button small soft ${action === 'decommission' ? 'risky' : ''}`}
              data-action={action}
              onClick={() => openOperation({ kind: action, node: id })}
            >
              {t(`cluster.action.${action}`)}
            </GuardedButton>
          </li>
        ))}
      </ul>
    </Sheet>
  );
}
