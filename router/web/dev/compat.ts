/**
 * Finds the web platform features that the source uses, as keys of MDN's browser-compat-data (BCD).
 *
 * TypeScript's checker resolves each identifier to its declaration in the standard library, so `signal.reason` is found as
 * `api.AbortSignal.reason`. Members of option dictionaries, event names in strings and JSX attributes are not checked.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, relative } from 'node:path';
import type { Identifier as Feature, SimpleSupportStatement } from '@mdn/browser-compat-data';
import { type Node, SyntaxKind } from 'typescript/ast';
import { API, type Checker, type Symbol as TsSymbol } from 'typescript/sync';

/** A BCD key, and the file that uses the feature. */
export type Use = [key: string, file: string];

const bcd: Feature = createRequire(import.meta.url)('@mdn/browser-compat-data');
/** Vite's browser names that differ from BCD's. */
const BCD_BROWSERS: Record<string, string> = { ios: 'safari_ios' };

const lookUp = (key: string): Feature | undefined =>
  key.split('.').reduce<Feature | undefined>((at, name) => at?.[name], bcd);
const compatOf = (key: string): Feature['__compat'] => lookUp(key)?.['__compat'];
const isKnown = (key: string): boolean => compatOf(key) !== undefined;

/** The build targets, such as `ios16`, that lack a feature or have it only on iPads or behind a flag, prefix or other name. */
export function lacking(key: string, targets: string[]): string[] {
  return targets.filter((target) => {
    const [, browser = '', version] = /^([a-z]+)([\d.]+)$/.exec(target) ?? [];
    const support: Record<string, SimpleSupportStatement | SimpleSupportStatement[]> = compatOf(key)?.support ?? {};
    const isAtMost = (release: string | false | undefined): boolean =>
      typeof release === 'string' && Number(release.replace('≤', '')) <= Number(version);
    return ![support[BCD_BROWSERS[browser] ?? browser] ?? []]
      .flat()
      .filter((range) => !(range.partial_implementation && /iPad|iPhone/.test(String(range.notes))))
      .some(
        (range) =>
          !range.flags &&
          !range.prefix &&
          !range.alternative_name &&
          isAtMost(range.version_added) &&
          !isAtMost(range.version_removed),
      );
  });
}

function descendants(node: Node, found: Node[] = []): Node[] {
  found.push(node);
  node.forEachChild((child) => void descendants(child, found));
  return found;
}

const isBuiltIn = (symbol: TsSymbol): boolean =>
  symbol.declarations.some(({ path }) => /\/lib\.[\w.]+\.d\.ts$/.test(path));

/** BCD's name for a TypeScript interface: `ReadonlyArray` and `ArrayConstructor` are both `Array`. */
const bcdName = (name: string): string =>
  name.replace(/^Readonly|Constructor$/, '').replace(/^(Ui|I|Flo)[a-z]+\d+Array$/, 'TypedArray');

/** The possible keys of a built-in. A member of a mixin, such as `Body.json`, is listed under the receiver's interface. */
function candidates(checker: Checker, node: Node, symbol: TsSymbol): string[] {
  const { name } = symbol;
  const owner = symbol.getParent()?.name;
  const receiver: Node | undefined =
    node.parent.kind === SyntaxKind.PropertyAccessExpression && node.parent.name === node
      ? node.parent.expression
      : undefined;
  if (!receiver) return owner ? [] : [`api.${name}`, `api.Window.${name}`, `javascript.builtins.${name}`];
  const type = checker.getTypeAtLocation(receiver);
  const owners = [owner, type && checker.getNonNullableType(type)?.getSymbol()?.name, receiver.text]
    .filter(Boolean)
    .map(bcdName);
  return [
    ...owners.flatMap((of) => [
      `api.${of}.${name}`,
      `api.${of}.${name}_static`,
      `api.${of}.${name.replace(/^on/, '')}_event`,
    ]),
    ...owners.flatMap((of) => [`javascript.builtins.${of}.${name}`, `javascript.builtins.Intl.${of}.${name}`]),
    ...(owners.includes('Window') || owners.includes('window') ? [`api.${name}`] : []),
  ];
}

/** The keys of the members that a pattern such as `const { pushManager } = registration` reads. */
function destructured(checker: Checker, pattern: Node): string[] {
  const owner = bcdName(checker.getTypeAtLocation(pattern)?.getSymbol()?.name ?? '');
  const names: string[] = pattern.elements.map((element: Node) => (element.propertyName ?? element.name).text);
  return names.flatMap((name) => [`api.${owner}.${name}`, `javascript.builtins.${owner}.${name}`]).filter(isKnown);
}

/** The features that the TypeScript sources of the project in `root` use, tests excepted. */
export function scriptUses(root: string): Use[] {
  const api = new API({ cwd: root });
  try {
    const [{ program, checker }] = api.createSnapshot({ openProjects: [join(root, 'tsconfig.json')] }).getProjects();
    const paths = program
      .getSourceFileNames()
      .filter((path) => /^src\/(?!.*tests\/|core\/openapi)/.test(relative(root, path)));
    return paths.flatMap((path) => {
      const nodes = descendants(program.getSourceFile(path));
      const names = nodes.filter(
        ({ kind, parent }) => kind === SyntaxKind.Identifier && parent.kind !== SyntaxKind.TypeReference,
      );
      const keys = checker
        .getSymbolAtLocation(names)
        .flatMap((symbol, n) =>
          symbol && isBuiltIn(symbol) ? (candidates(checker, names[n], symbol).find(isKnown) ?? []) : [],
        );
      keys.push(
        ...nodes
          .filter(({ kind }) => kind === SyntaxKind.ObjectBindingPattern)
          .flatMap((pattern) => destructured(checker, pattern)),
      );
      // The bundler cannot translate a lookbehind.
      if (nodes.some((node) => node.kind === SyntaxKind.RegularExpressionLiteral && /\(\?<[=!]/.test(node.text))) {
        keys.push('javascript.regular_expressions.lookbehind_assertion');
      }
      return keys.map((key): Use => [key, relative(root, path)]);
    });
  } finally {
    api.close();
  }
}

const captures = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map((match) => match[1]);

/** The properties, keywords, functions, units, selectors and at-rules of a style sheet. */
export function cssFeatures(source: string): string[] {
  const css = source.replace(/\/\*[^]*?\*\/|"[^"]*"/g, '');
  const preludes = captures(css, /([^{};]+)\{/g).join('\n');
  const keys = [
    ...captures(preludes, /@([\w-]+)/g).map((name) => `css.at-rules.${name}`),
    ...captures(preludes, /\(([\w-]+):/g).map((name) => `css.at-rules.media.${name}`),
    ...captures(preludes, /:([\w-]+)/g).map((name) => `css.selectors.${name}`),
  ];
  for (const [, property, value] of css.matchAll(/([\w-]+)\s*:([^{};]+)(?=[;}])/g)) {
    keys.push(
      `css.properties.${property}`,
      ...captures(value, /([a-z][\w-]*)/g).map((word) => `css.properties.${property}.${word}`),
    );
    keys.push(
      ...captures(value, /([\w-]+)\(/g).flatMap((name) =>
        ['', 'color.', 'image.', 'gradient.', 'easing-function.'].map((group) => `css.types.${group}${name}`),
      ),
    );
    keys.push(...captures(value, /\d([a-z]+)/g).map((unit) => `css.types.length.${unit}`));
  }
  return [...new Set(keys)].filter(isKnown);
}

export function styleUses(root: string): Use[] {
  const files = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.css'))
    .map((file) => join('src', file));
  return files.flatMap((file) => cssFeatures(readFileSync(join(root, file), 'utf8')).map((key): Use => [key, file]));
}
