/** The demo's controls, the result of its latest experiment, and the ways into its accounts. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { addNode, adminError, signalNode } from '../../net/admin';
import { type Experiment, getDemo, startExperiment } from '../../net/demo';
import { origin } from '../../net/origins';
import { access, closeDialog, nodes, openDialog } from '../../state/cluster';
import { usePolling } from '../../state/polling';
import { Bolt, Plus } from '../icons';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { toast } from '../kit/toast';
import { formatNumber } from './parts';

const NODES_MAX = 8;
const POLL_MS = 1_000;
const CLOCK_TICK_MS = 50;
/** Where each of the demo's accounts lands, by `login_hint`. */
const LANDING_PAGES = { seller: '/sales?tab=earnings', staff: '/staff?tab=orders' };

/** Reports a request's outcome. A killed node may die before its response is sent. */
function report(request: Promise<unknown>, done: string, mayDisconnect = false): void {
  request.then(
    () => toast(done),
    (caught: unknown) => toast(mayDisconnect && adminError(caught).status === 0 ? done : t('cluster.refusal.other')),
  );
}

export function KillDialog({ id }: { id: number }): VNode {
  const kill = (): void => {
    closeDialog();
    // Without `rushroom demo` as its parent, a node in demo mode has no bots to measure the kill.
    if (access.value?.starts_nodes) report(startExperiment(`kill/${id}`), t('cluster.demo.killing', { id }));
    else report(signalNode(id, 'stop'), t('cluster.text.killed', { id }), true);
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

function NodeButton({ id, alive }: { id: number; alive: boolean }): VNode {
  const action = alive ? 'kill' : 'restart';
  const restart = (): void => report(signalNode(id, 'start'), t('cluster.demo.restarting', { id }));
  return (
    <GuardedButton
      meaning={action}
      class={`button small soft ${alive ? 'risky' : ''}`}
      data-action={action}
      data-id={id}
      onClick={alive ? () => openDialog('kill', id) : restart}
    >
      {t(`cluster.demo.${action}`, { id })}
    </GuardedButton>
  );
}

function Outcome({ experiment: { node, result, error } }: { experiment: Experiment }): VNode {
  if (error) return <p class="banner warn">{t('cluster.demo.failed', { error })}</p>;
  if (!result)
    return <p class="banner">{node ? t('cluster.demo.killing', { id: node }) : t('cluster.demo.rushing')}</p>;
  const { bids, accepted, missing, leaders_moved: moved, pause_ms: pauseMs } = result;
  const summary = typeof pauseMs === 'number' ? 'cluster.demo.failover' : 'cluster.demo.noFailover';
  return (
    <p class={`banner ${missing > 0 ? 'bad' : 'good'}`} data-result={node ? 'kill' : 'rush'}>
      <span>
        {node && `${t(summary, { id: node, moved: moved ?? 0, ms: formatNumber(pauseMs ?? 0) })} `}
        {t('cluster.demo.checked', { bids: formatNumber(bids), accepted: formatNumber(accepted), missing })}{' '}
        <a class="link" href={`/a/${result.auction}`}>
          {t('cluster.demo.history')}
        </a>
      </span>
    </p>
  );
}

/** This machine's time, in the format of the clock in the demo's video. */
function ReferenceClock(): VNode {
  const [nowMs, setNowMs] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNowMs(Date.now()), CLOCK_TICK_MS);
    return () => clearInterval(timer);
  }, []);
  const tenths = Math.floor(nowMs / 100) % 600;
  return <code>:{(tenths / 10).toFixed(1).padStart(4, '0')}</code>;
}

export function DemoPanel({ hasParent }: { hasParent: boolean }): VNode {
  const { data: demo } = usePolling(POLL_MS, hasParent ? getDemo : undefined, [hasParent]);
  const members = nodes.value.filter((node) => node.status !== 'removed' && (node.alive || hasParent));
  const accounts = (['seller', 'staff'] as const).filter((hint) => demo?.login_hints.includes(hint));
  return (
    <section class="panel ops-section" aria-label={t('cluster.demo.title')} data-testid="demo">
      <div class="lever-row">
        {hasParent && (
          <>
            <button
              type="button"
              class="button small"
              data-action="rush"
              onClick={() => report(startExperiment('rush'), t('cluster.demo.rushing'))}
            >
              <Bolt />
              {t('cluster.demo.rush')}
            </button>
            <button
              type="button"
              class="button small soft"
              data-action="add"
              disabled={nodes.value.length >= NODES_MAX}
              onClick={() => report(addNode(), t('cluster.demo.adding'))}
            >
              <Plus />
              {t('cluster.demo.add')}
            </button>
          </>
        )}
        {members.map(({ id, alive }) => (
          <NodeButton key={id} id={id} alive={alive} />
        ))}
        {accounts.map((hint) => (
          <a
            key={hint}
            class="button small ghost"
            href={`${origin()}/auth/oidc?login_hint=${hint}&back=${encodeURIComponent(LANDING_PAGES[hint])}`}
          >
            {t(`cluster.demo.${hint}`)}
          </a>
        ))}
      </div>
      <div role="status">{demo?.experiment && <Outcome experiment={demo.experiment} />}</div>
      {hasParent && (
        <p class="hint">
          <ReferenceClock /> {t('cluster.demo.clock')}
        </p>
      )}
    </section>
  );
}
