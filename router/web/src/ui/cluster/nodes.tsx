/** The list of nodes, one node's panel with its operations, and the demo's controls. */
import type { VNode } from 'preact';
import type { NodeView, Overview } from '../../core/cluster';
import { t } from '../../i18n';
import { addNode, adminError, signalNode } from '../../net/admin';
import {
  access,
  activity,
  canChange,
  closeDialog,
  nodes,
  openDialog,
  openOperation,
  versions,
} from '../../state/cluster';
import { Plus } from '../icons';
import { Confirm, Sheet } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { toast } from '../kit/toast';
import { formatNumber, LoadMeter, NodeLink, nodeName, Section, StatusBadge, Table } from './parts';
import { refusalRateOf, schedulerLagOf } from './shedding';

const DEMO_NODES_MAX = 8;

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

/** Reports a demo request's outcome. A killed node may die before its response is sent. */
function report(request: Promise<unknown>, done: string, mayDisconnect = false): void {
  request.then(
    () => toast(done),
    (caught: unknown) => toast(mayDisconnect && adminError(caught).status === 0 ? done : t('cluster.refusal.other')),
  );
}

export function AddNodeButton(): VNode | null {
  if (!canChange.value || !access.value?.starts_nodes) return null;
  return (
    <button
      type="button"
      class="button soft"
      data-action="add"
      disabled={nodes.value.length >= DEMO_NODES_MAX}
      onClick={() => report(addNode(), t('cluster.demo.adding'))}
    >
      <Plus />
      {t('cluster.demo.add')}
    </button>
  );
}

export function KillDialog({ id }: { id: number }): VNode {
  const kill = (): void => {
    closeDialog();
    report(signalNode(id, 'stop'), t('cluster.demo.killed', { id }), true);
  };
  return (
    <Confirm
      danger
      title={t('cluster.demo.killTitle', { id })}
      text={t('cluster.demo.killText')}
      yes={t('cluster.action.kill')}
      onYes={kill}
      onNo={closeDialog}
    />
  );
}

type NodeAction = 'drain' | 'resume' | 'decommission' | 'kill' | 'restart';

function actionsFor(node: NodeView, overview: Overview): NodeAction[] {
  const standing = overview.nodes.find(({ id }) => id === node.id)?.standing;
  const actions: NodeAction[] =
    standing === undefined || standing === 'decommissioned'
      ? []
      : [standing === 'active' ? 'drain' : 'resume', 'decommission'];
  if (node.alive && access.value?.demo) actions.push('kill');
  if (!node.alive && access.value?.starts_nodes) actions.push('restart');
  return canChange.value ? actions : [];
}

function act(action: NodeAction, id: number): void {
  if (action === 'kill') return openDialog('kill', id);
  if (action !== 'restart') return openOperation({ kind: action, node: id });
  closeDialog();
  return report(signalNode(id, 'start'), t('cluster.demo.restarting', { id }));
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
              class={`button small soft ${action === 'kill' || action === 'decommission' ? 'risky' : ''}`}
              data-action={action}
              onClick={() => act(action, id)}
            >
              {t(`cluster.action.${action}`)}
            </GuardedButton>
          </li>
        ))}
      </ul>
    </Sheet>
  );
}
