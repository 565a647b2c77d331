/** What an audit entry says, in the reader's language, with names in place of ids. It needs the `audit` strings. */
import { Fragment, type VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { auditParser, type AuditSubject, subjectsOf } from '../../core/audit';
import { isGuest, isMember } from '../../core/names';
import { href } from '../../core/routes';
import { type Key, t } from '../../i18n';
import { audit } from '../../i18n/en/audit';
import { listNames } from '../../net/api';
import { findNames } from '../../state/names';
import { findTitle, knownTitle } from '../../state/titles';
import { translateReport } from '../cluster/wording';
import { userName } from '../kit/names';
import { amountText, choicesText, detailText } from './auditvalues';
import '../../styles/audit.css';

const sentences = Object.entries(audit).filter(([key]) => key.startsWith('audit.did.'));
const parse = auditParser(sentences as [Key, string][]);

const subjectsIn = (what: string): AuditSubject[] =>
  Object.entries(parse(what).blanks).flatMap(([blank, value]) => subjectsOf(blank, value));

/** Looks up the names of the actors and the users in a page of entries. */
export async function findAuditNames(entries: { who: string; what: string }[]): Promise<void> {
  const users = entries.flatMap(({ what }) => subjectsIn(what)).filter(({ kind }) => kind === 'user');
  await findNames([...entries.map(({ who }) => who), ...users.map(({ id }) => id)], listNames);
}

/** A node and a certificate's holder have no account. A user's id is never shown, because an old guest's has a name. */
export const personName = (id: string): string => (isMember(id) || isGuest(id) ? userName(id) : id);

const nameOfSubject = ({ kind, id }: AuditSubject): string => (kind === 'user' ? personName(id) : knownTitle(id) || id);

function SubjectLink({ subject }: { subject: AuditSubject }): VNode {
  const { kind, id, offer } = subject;
  const isShow = kind === 'show' || (kind === 'room' && id.startsWith('show-'));
  useEffect(() => {
    if (kind !== 'user') findTitle(id, isShow);
  }, [kind, id, isShow]);
  const inStaffTools = `/staff?tab=${kind === 'user' ? 'users' : 'auctions'}&q=${id}`;
  return (
    <a href={isShow ? href({ page: 'show', id }) : inStaffTools} data-subject={id}>
      {offer ? `${nameOfSubject(subject)} #${offer}` : nameOfSubject(subject)}
    </a>
  );
}

function blankText(blank: string, value: string): string {
  if (blank === 'roles') return choicesText(value);
  return blank === 'amount' ? amountText(value) : value;
}

function Blank({ blank, value }: { blank: string; value: string }): VNode {
  const subjects = subjectsOf(blank, value);
  if (subjects.length === 0) return <span>{blankText(blank, value)}</span>;
  return (
    <>
      {subjects.map((subject, index) => (
        <Fragment key={`${subject.id}#${subject.offer}`}>
          {index > 0 && ', '}
          <SubjectLink subject={subject} />
        </Fragment>
      ))}
    </>
  );
}

/** The words that the page shows for an entry, to filter by. */
export function auditWords(what: string): string {
  const { key, text, details } = parse(what);
  const sentence = key ? t(key) : translateReport(text);
  return [what, sentence, ...subjectsIn(what).map(nameOfSubject), ...details.map(detailText)].join(' ');
}

function Sentence({ what }: { what: string }): VNode {
  const { key, text, blanks } = parse(what);
  if (!key) {
    const report = translateReport(text);
    return report ? <span title={text}>{report}</span> : <span lang="en">{text}</span>;
  }
  // Every second part is the name of a blank.
  const parts = t(key).split(/\{(\w+)\}/);
  return <>{parts.map((part, at) => (at % 2 ? <Blank key={part} blank={part} value={blanks[part] ?? ''} /> : part))}</>;
}

export function AuditEntryText({ what }: { what: string }): VNode {
  const { outcome, details } = parse(what);
  return (
    <div class="audit-entry">
      <p>
        {outcome && <strong>{t(`audit.outcome.${outcome}`)}: </strong>}
        <Sentence what={what} />
      </p>
      {details.map((detail) => (
        <p key={detail.name} class="audit-detail">
          {detailText(detail)}
        </p>
      ))}
    </div>
  );
}
