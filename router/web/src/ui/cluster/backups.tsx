/** Backups: the restore window of continuous backup, recent manual backups, a download of one shard, and the commands for all of them. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type BackupHealth, type BackupState, backupState, type Overview } from '../../core/cluster';
import { locale, t } from '../../i18n';
import { type AdminError, adminError, downloadBackup } from '../../net/admin';
import { hasScope } from '../../state/cluster';
import { Download } from '../icons';
import { Actor } from './audit';
import { CopyBox, ErrorNote, formatDate, Section, shardName, Table } from './parts';

/** The description of a backup in the cluster map's audit log. */
const BACKUP_ENTRY = 'shards are copied into a backup';
const LOCATION = 's3://BUCKET/PREFIX';

function save(blob: Blob, name: string): void {
  const link = Object.assign(document.createElement('a'), { href: URL.createObjectURL(blob), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

const TONES: Record<BackupState, string> = { off: 'warn', starting: '', current: 'good', stale: 'bad', failing: 'bad' };

function formatAge(ms: number): string {
  const [unit, unitMs] =
    ms < 120_000
      ? (['second', 1_000] as const)
      : ms < 7_200_000
        ? (['minute', 60_000] as const)
        : (['hour', 3_600_000] as const);
  return new Intl.RelativeTimeFormat(locale.value).format(-Math.floor(ms / unitMs), unit);
}

function ContinuousBackup({ backup }: { backup: BackupHealth }): VNode {
  const state = backupState(backup);
  const [from, until] = [backup.restorable_from_ms, backup.restorable_until_ms];
  const badge = (
    <span class={`badge ${TONES[state]}`} data-testid="backup-state" data-state={state}>
      {t(`cluster.backup.state.${state}`)}
    </span>
  );
  return (
    <Section
      title={t('cluster.backup.continuous')}
      hint={t(backup.enabled ? 'cluster.backup.continuousHint' : 'cluster.backup.offHint')}
      tools={badge}
    >
      {backup.enabled && (
        <dl class="facts ops-facts">
          <dt>{t('cluster.backup.from')}</dt>
          <dd>{from === null ? '–' : formatDate(from)}</dd>
          <dt>{t('cluster.backup.until')}</dt>
          <dd>{until === null ? '–' : `${formatDate(until)} (${formatAge(backup.age_ms ?? 0)})`}</dd>
          <dt>{t('cluster.backup.encryption')}</dt>
          <dd>{t(backup.encrypted ? 'cluster.backup.encrypted' : 'cluster.backup.unencrypted')}</dd>
          <dt>{t('cluster.backup.cluster')}</dt>
          <dd>{backup.cluster ?? '–'}</dd>
        </dl>
      )}
      {backup.error !== null && (
        <div class="banner bad ops-note">
          <p>{t('cluster.backup.failing')}</p>
          <code lang="en">{backup.error}</code>
        </div>
      )}
    </Section>
  );
}

function DownloadForm({ overview }: { overview: Overview }): VNode {
  const [shard, setShard] = useState(1);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<AdminError | undefined>(undefined);
  const submit = (event: Event): void => {
    event.preventDefault();
    setBusy(true);
    setError(undefined);
    const name = `rushroom-shard-${shard}-${new Date().toISOString().replace(/[-:]|\.\d+/g, '')}.backup`;
    void downloadBackup(shard)
      .then(
        (blob) => save(blob, name),
        (caught: unknown) => setError(adminError(caught)),
      )
      .finally(() => setBusy(false));
  };
  return (
    <Section title={t('cluster.backup.download')} hint={t('cluster.backup.downloadHint')}>
      <form data-transient class="row" onSubmit={submit}>
        <select
          id="backup-shard"
          aria-label={t('cluster.col.shard')}
          value={shard}
          onChange={(event) => setShard(Number(event.currentTarget.value))}
        >
          {overview.shards.map(({ id }) => (
            <option key={id} value={id}>
              {shardName(id)}
            </option>
          ))}
        </select>
        <button type="submit" class="button" data-action="backup" disabled={isBusy}>
          <Download />
          {t('cluster.backup.save')}
        </button>
      </form>
      {error && <ErrorNote error={error} />}
    </Section>
  );
}

export function BackupsTab({ overview }: { overview: Overview }): VNode {
  const recent = overview.audit.filter((entry) => entry.what === BACKUP_ENTRY).toReversed();
  return (
    <div class="ops-pair">
      <div class="stack">
        {overview.backup && <ContinuousBackup backup={overview.backup} />}
        <Section title={t('cluster.backup.recent')} hint={t('cluster.backup.recentHint')}>
          {recent.length === 0 ? (
            <p class={overview.backup?.enabled ? 'empty' : 'banner warn'}>{t('cluster.backup.none')}</p>
          ) : (
            <Table label={t('cluster.backup.recent')} heads={[t('cluster.col.time'), t('cluster.col.who')]}>
              {recent.map((entry) => (
                <tr key={entry.at_ms} data-testid="backup">
                  <td>{formatDate(entry.at_ms)}</td>
                  <td>
                    <Actor id={entry.who} />
                  </td>
                </tr>
              ))}
            </Table>
          )}
        </Section>
        {hasScope('backups:create') && <DownloadForm overview={overview} />}
      </div>
      <Section title={t('cluster.backup.all')} hint={t('cluster.backup.allHint')}>
        <div class="field">
          <h3>{t('cluster.backup.create')}</h3>
          <CopyBox text={`rushroom admin backup --all --to ${LOCATION}`} />
        </div>
        <div class="field">
          <h3>{t('cluster.backup.verify')}</h3>
          <CopyBox text={`rushroom admin backup verify ${LOCATION}`} />
        </div>
        <div class="field">
          <h3>{t('cluster.backup.restore')}</h3>
          <CopyBox text={`rushroom admin restore --all --from ${LOCATION} --dry-run`} />
        </div>
      </Section>
    </div>
  );
}
