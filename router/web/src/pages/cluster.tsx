/** The operator console: its heading, warnings and tabs, and the dialog that is open. */
import type { VNode } from 'preact';
import { type Hold, otherWarnings, type Overview, shardHealth } from '../core/cluster';
import { isKey, t } from '../i18n';
import { apiToken, setApiToken } from '../net/admin';
import { useTitle } from '../state/chrome';
import { access, canChange, canRead, denial, dialog, hasScope, isStale, nodeWarnings, overview, useClusterFeed } from '../state/cluster';
import { query } from '../state/navigation';
import { Actor, AuditTab } from '../ui/cluster/audit';
import { BackupsTab } from '../ui/cluster/backups';
import { DemoPanel, KillDialog } from '../ui/cluster/demo';
import { ConsoleLogin } from '../ui/cluster/login';
import { NodePanel, NodesTab } from '../ui/cluster/nodes';
import { OperationDialog } from '../ui/cluster/operation';
import { OverviewTab } from '../ui/cluster/overview';
import { ErrorNote, NodeText, OperationButton, StatusBadge } from '../ui/cluster/parts';
import { MovesTab, ProgressStrip } from '../ui/cluster/progress';
import { RegionsTab } from '../ui/cluster/regions';
import { ShardPanel, ShardsTab } from '../ui/cluster/shards';
import { TokensTab } from '../ui/cluster/tokens';
import { VideoTab } from '../ui/cluster/video';
import { translateReport } from '../ui/cluster/wording';
import { Pause, Play, Warning } from '../ui/icons';
import { SkeletonRows } from '../ui/kit/states';
import '../styles/cluster.css';

const CLUSTER_TABS = { overview: OverviewTab, nodes: NodesTab, shards: ShardsTab, regions: RegionsTab, video: VideoTab, moves: MovesTab, backups: BackupsTab };
type Tab = keyof typeof CLUSTER_TABS | 'tokens' | 'audit';

function allowedTabs(): Tab[] {
  const [isEnabled, canAudit] = [access.value?.enabled, hasScope('audit:read')];
  const tabs: Tab[] = canRead.value ? ['overview', 'nodes', 'shards', 'regions', 'video'] : [];
  if (canRead.value && isEnabled) tabs.push('moves', 'backups');
  if (canAudit && isEnabled) tabs.push('tokens');
  if (canAudit) tabs.push('audit');
  return tabs;
}

function Heading(): VNode {
  const now = overview.value;
  const health = now?.shards.map((shard) => shardHealth(shard));
  const worst = (['unavailable', 'degraded', 'healthy'] as const).find((one) => health?.includes(one));
  return (
    <div class="ops-head">
      <div>
        <div class="lever-row">
          <h1 tabIndex={-1}>{t('cluster.title')}</h1>
          {worst && !isStale.value && <span data-testid="health" data-health={worst}><StatusBadge status={worst} /></span>}
          {access.value && !canChange.value && <span class="badge" data-testid="read-only">{t('cluster.readOnly')}</span>}
        </div>
        {access.value && (
          <p class="hint ops-who">
            {access.value.demo && !apiToken.value ? t('cluster.demo.hint') : <span>{t('cluster.signedIn')} <Actor id={access.value.who} /></span>}
            {apiToken.value && <button type="button" class="link" data-action="sign-out" onClick={() => setApiToken('')}>{t('cluster.signOut')}</button>}
          </p>
        )}
      </div>
      {now && (
        <div class="lever-row">
          {now.paused
            ? <OperationButton look="soft" operation={{ kind: 'resume_rebalance' }}><Play />{t('cluster.action.resume_rebalance')}</OperationButton>
            : <OperationButton look="soft" operation={{ kind: 'pause' }}><Pause />{t('cluster.action.pause')}</OperationButton>}
          <OperationButton look="" operation={{ kind: 'rebalance' }}>{t('cluster.action.rebalance')}</OperationButton>
        </div>
      )}
    </div>
  );
}

function HoldNotice({ hold }: { hold: Hold }): VNode {
  const title = `cluster.hold.${hold.kind}`;
  return (
    <div class="banner warn ops-note" data-hold={hold.kind}>
      {isKey(title) && <p>{t(title)}</p>}
      <span lang="en">{hold.message}</span>
      {hold.exit !== null && <span>{t('cluster.holdExit')} <code>{hold.exit}</code></span>}
    </div>
  );
}

function Notices(): VNode {
  const now = overview.value;
  const holds = now?.holds ?? [];
  const reported = otherWarnings([...(now?.warnings ?? []), ...nodeWarnings.value], holds);
  const warnings = [...new Map(reported.map((text) => [translateReport(text) ?? text, text])).values()];
  return (
    <>
      {isStale.value && <p class="banner bad" role="status">{t('cluster.stale')}</p>}
      {holds.map((hold) => <HoldNotice key={hold.message} hold={hold} />)}
      {access.value?.enabled === false && <p class="banner" data-testid="disabled">{t('cluster.disabled')}</p>}
      {warnings.length > 0 && (
        <div class="banner warn ops-warnings" data-testid="missing">
          <Warning /><ul aria-label={t('cluster.warnings')}>{warnings.map((warning) => <li key={warning}><NodeText text={warning} /></li>)}</ul>
        </div>
      )}
    </>
  );
}

function OpenDialog({ now }: { now: Overview }): VNode | null {
  const open = dialog.value;
  if (!open) return null;
  if (open.type === 'operation') return <OperationDialog key={JSON.stringify(open.operation)} operation={open.operation} overview={now} />;
  if (open.type === 'kill') return <KillDialog id={open.id} />;
  return open.type === 'node' ? <NodePanel id={open.id} overview={now} /> : <ShardPanel id={open.id} overview={now} />;
}

function TabContent({ tab }: { tab: Tab }): VNode {
  if (tab === 'tokens') return <TokensTab />;
  if (tab === 'audit') return <AuditTab />;
  const View = CLUSTER_TABS[tab];
  return overview.value ? <View overview={overview.value} /> : <SkeletonRows count={4} />;
}

function Console(): VNode {
  const [tabs, now] = [allowedTabs(), overview.value];
  const tab = tabs.find((one) => one === new URLSearchParams(query.value).get('tab')) ?? tabs[0];
  if (!tab) return <p class="banner warn">{t('cluster.noScope')}</p>;
  return (
    <>
      {access.value?.demo && canChange.value && <DemoPanel hasParent={access.value.starts_nodes} />}
      <nav class="tabs" aria-label={t('cluster.title')}>
        {tabs.map((one) => <a key={one} href={`/cluster?tab=${one}`} data-tab={one} aria-current={one === tab ? 'page' : undefined}>{t(`cluster.tab.${one}`)}</a>)}
      </nav>
      <Notices />
      {now && <ProgressStrip overview={now} />}
      <TabContent tab={tab} />
      {now && <p class="hint">{t(now.may_be_old ? 'cluster.sourceOld' : 'cluster.source', { id: now.node, version: now.version })}</p>}
      {now && <OpenDialog now={now} />}
    </>
  );
}

export default function ClusterPage(): VNode {
  useTitle(t('cluster.title'));
  useClusterFeed();
  const denied = denial.value;
  return (
    <div class="ops stack" data-testid="cluster">
      <Heading />
      {access.value ? <Console /> : !denied ? <SkeletonRows count={4} /> : [401, 403].includes(denied.status) ? <ConsoleLogin denial={denied} /> : <ErrorNote error={denied} />}
    </div>
  );
}
