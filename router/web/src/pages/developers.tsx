/** The API as the server describes itself: every operation and every frame, with a search. */
import { useEffect, useState } from 'preact/hooks';
import { kind, matchesQuery, type Operation, operations, refName, type Schema, solid } from '../core/describe';
import type { ProblemCode } from '../core/types';
import { lang, t } from '../i18n';
import { call, listProblems } from '../net/api';
import { useTitle } from '../state/chrome';
import '../styles/developers.css';

type Schemas = Record<string, Schema>;
interface Api { calls: Operation[]; schemas: Schemas; codes: ProblemCode[] }

async function fetchApi(): Promise<Api> {
  const [api, codes] = await Promise.all([call('/api/v1/openapi.json').then((answer) => answer.json()), listProblems()]);
  return { calls: operations(api), schemas: api.components.schemas, codes };
}

export default function Developers() {
  const [api, setApi] = useState<Api | undefined>(undefined);
  const [failed, setFailed] = useState(false);
  const [wish, setWish] = useState('');
  useTitle(t('api.title'));
  useEffect(() => {
    fetchApi().then(setApi, () => setFailed(true));
  }, []);
  return (
    <>
      <div class="hero">
        <h1 tabIndex={-1}>{t('api.title')}</h1>
        <p>{t('api.text')} <a href="/api/v1/openapi.json">OpenAPI</a>, <a href="/api/v1/asyncapi.json">AsyncAPI</a></p>
      </div>
      {failed && <p class="field-error" role="alert">{t('error.title')}</p>}
      {!api && !failed && <p class="loading" role="status">…</p>}
      {api && (
        <>
          <div class="field">
            <label for="api-find">{t('api.find')}</label>
            <input id="api-find" type="search" value={wish} onInput={(event) => setWish(event.currentTarget.value)} />
          </div>
          <Lists api={api} wish={wish} />
        </>
      )}
    </>
  );
}

function Lists({ api, wish }: { api: Api; wish: string }) {
  const fits = (...words: (string | undefined)[]) => matchesQuery(wish, ...words);
  const calls = api.calls.filter((one) => fits(one.path, one.summary, one.method));
  const frames = (side: string) => (api.schemas[side]?.oneOf ?? []).filter((frame) => fits(frameName(frame), frame.description));
  const sides = [['api.says', frames('ClientFrame')], ['api.hears', frames('ServerFrame')]] as const;
  const codes = api.codes.filter((one) => fits(one.code, one.title, one.ko));
  if (calls.length + codes.length + sides.reduce((sum, [, found]) => sum + found.length, 0) === 0) return <p role="status">{t('api.none')}</p>;
  return (
    <>
      {calls.length > 0 && <h2>{t('api.http')}</h2>}
      <div class="calls">{calls.map((one) => <Call key={`${one.method} ${one.path}`} one={one} schemas={api.schemas} />)}</div>
      {sides.map(([title, found]) => found.length > 0 && (
        <section key={title}>
          <h2>{t(title)}</h2>
          <div class="calls">
            {found.map((frame) => (
              <details class="call" key={frameName(frame)}>
                <summary><code class="verb">{frameName(frame)}</code><span class="what"><Description text={frame.description} /></span></summary>
                <div><Fields schema={frame} schemas={api.schemas} /></div>
              </details>
            ))}
          </div>
        </section>
      ))}
      {codes.length > 0 && (
        <section>
          <h2>{t('api.codes')}</h2>
          <ul class="fields">
            {codes.map((one) => (
              <li key={one.code}>
                <a href={`/problems/${one.code}`}><code>{one.code}</code></a> <span class="kind">{one.status}</span> <span class="hint">{lang.value === 'ko' ? one.ko : one.title}</span>
              </li>
            ))}
          </ul>
        </section>
      )}
    </>
  );
}

const frameName = (frame: Schema) => String(frame.properties?.t?.enum?.[0]);

/** Descriptions are Markdown. Only their code spans are rendered. */
function Description({ text = '' }: { text: string | undefined }) {
  return <>{text.split(/`([^`]+)`/).map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part))}</>;
}

function Call({ one, schemas }: { one: Operation; schemas: Schemas }) {
  const bodies = Object.entries(one.requestBody?.content ?? {});
  return (
    <details class="call">
      <summary><span class="verb">{one.method}</span><code>{one.path}</code><span class="what"><Description text={one.summary} /></span></summary>
      <div>
        {one.description && <p><Description text={one.description} /></p>}
        {one.security && <p class="hint">{t('api.signed')}</p>}
        {one.parameters && (
          <div>
            <h3>{t('api.given')}</h3>
            <ul class="fields">
              {one.parameters.map(({ name, schema, required, description }) => (
                <Field key={name} name={name} schema={schema} needed={required === true} said={description} schemas={schemas} />
              ))}
            </ul>
          </div>
        )}
        {bodies.map(([type, { schema = {} }]) => (
          <div key={type}>
            <h3>{t('api.body')}: <code>{type}</code></h3>
            <Fields schema={schema} schemas={schemas} />
          </div>
        ))}
        <div>
          <h3>{t('api.answers')}</h3>
          <ul class="fields">
            {Object.entries(one.responses).map(([status, { description, content }]) => (
              <Field key={status} name={status} schema={Object.values(content ?? {})[0]?.schema} needed={false} said={description} schemas={schemas} />
            ))}
          </ul>
        </div>
      </div>
    </details>
  );
}

interface FieldProps { name: string; schema: Schema | undefined; needed: boolean; said?: string | undefined; schemas: Schemas }

/** What has fields itself opens to show them. */
function Field({ name, schema, needed, said = schema?.description, schemas }: FieldProps) {
  const [open, setOpen] = useState(false);
  const inner = schema && solid(schema.items ? solid(schema.items) : solid(schema));
  const deep = inner && (refName(inner) || inner.properties || inner.oneOf);
  const line = (
    <>
      <code>{name}</code> {schema && <span class="kind">{kind(schema)}</span>} {needed && <span class="needed">{t('api.needed')}</span>} {said && <span class="hint"><Description text={said} /></span>}
    </>
  );
  if (!deep) return <li>{line}</li>;
  return (
    <li>
      <details onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>{line}</summary>
        {open && <Fields schema={inner} schemas={schemas} />}
      </details>
    </li>
  );
}

function Fields({ schema, schemas }: { schema: Schema; schemas: Schemas }) {
  const name = refName(schema);
  const known = name ? (schemas[name] ?? {}) : schema;
  if (known.allOf) return <>{known.allOf.map((part, at) => <Fields key={at} schema={part} schemas={schemas} />)}</>;
  if (known.oneOf) {
    return (
      <>
        <p class="hint">{t('api.oneOf')}</p>
        {known.oneOf.map((part, at) => <div key={at} class="variant"><Fields schema={part} schemas={schemas} /></div>)}
      </>
    );
  }
  const fields = Object.entries(known.properties ?? {});
  if (fields.length === 0) return <p class="hint">{kind(known)}</p>;
  return (
    <ul class="fields">
      {fields.map(([field, inner]) => (
        <Field key={field} name={field} schema={inner} needed={known.required?.includes(field) === true} schemas={schemas} />
      ))}
    </ul>
  );
}
