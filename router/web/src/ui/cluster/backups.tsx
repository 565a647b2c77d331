/** Backups: when they were last taken, a download of one shard, and the commands for all of them. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Overview } from '../../core/cluster';
import { t } from '../../i18n';
import { type AdminError, adminError, downloadBackup } from '../../net/admin';
import { hasScope } from '../../state/cluster';
import { Download } from '../icons';
import { CopyBox, ErrorNote, formatDate, Section, shardName, Table } from './parts';

/** The description of a backup in the cluster map's audit log. */
const BACKUP_ENTRY = 'shards are copied into a backup';
const LOCATION = 's3://BUCKET/PREFIX';

function save(blob: Blob, name: string): void {
  const link = Object.assign(document.createElement('a'), { href: URL.createObjectURL(blob), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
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
    void downloadBackup(shard).then((blob) => save(blob, name), (caught: unknown) => setError(adminError(caught))).finally(() => setBusy(false));
  };
  return (
    <Section title={t('cluster.backup.download')} hint={t('cluster.backup.downloadHint')}>
      <form class="row" onSubmit={submit}>
        <select id="backup-shard" aria-label={t('cluster.col.shard')} value={shard} onChange={(event) => setShard(Number(event.currentTarget.value))}>
          {overview.shards.map(({ id }) => <option key={id} value={id}>{shardName(id)}</option>)}
        </select>
        <button type="submit" class="button" data-action="backup" disabled={isBusy}><Download />{t('cluster.backup.save')}</button>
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
        <Section title={t('cluster.backup.recent')} hint={t('cluster.backup.recentHint')}>
          {recent.length === 0 ? <p class="banner warn">{t('cluster.backup.none')}</p> : (
            <Table label={t('cluster.backup.recent')} heads={[t('cluster.col.time'), t('cluster.col.who')]}>
              {recent.map((entry) => <tr key={entry.at_ms} data-testid="backup"><td>{formatDate(entry.at_ms)}</td><td>{entry.who}</td></tr>)}
            </Table>
          )}
        </Section>
        {hasScope('backups:create') && <DownloadForm overview={overview} />}
      </div>
      <Section title={t('cluster.backup.all')} hint={t('cluster.backup.allHint')}>
        <div class="field"><h3>{t('cluster.backup.create')}</h3><CopyBox text={`rushroom admin backup --all --to ${LOCATION}`} /></div>
        <div class="field"><h3>{t('cluster.backup.verify')}</h3><CopyBox text={`rushroom admin backup verify ${LOCATION}`} /></div>
        <div class="field"><h3>{t('cluster.backup.restore')}</h3><CopyBox text={`rushroom admin restore --all --from ${LOCATION} --dry-run`} /></div>
      </Section>
    </div>
  );
}
