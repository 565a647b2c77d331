/** Streams the elements of an XML document, without their namespace prefixes. */
import { Parser } from 'saxen';

export interface XmlElement {
  name: string;
  parent: XmlElement | undefined;
  attributes: Record<string, string | undefined>;
  /** Without the text of its children. */
  text: string;
}

const localName = (name: string): string => name.slice(name.indexOf(':') + 1);

/** saxen truncates a numeric reference beyond the Basic Multilingual Plane, such as an emoji's. */
const decodeAstral = (text: string): string =>
  text.replace(/&#(x[\da-f]{5}|\d{5,6});/gi, (_, code: string) => String.fromCodePoint(Number(`0${code}`)));

/** Calls `visit` at the end of each element, so children come before their parent. Throws on malformed XML. */
export function visitXml(xml: string, visit: (element: XmlElement) => void): void {
  const parser = new Parser();
  let open: XmlElement | undefined;
  parser.on('openTag', (name, attributesOf, decode) => {
    const entries = Object.entries(attributesOf()).map(([key, value]) => [localName(key), decode(decodeAstral(value))]);
    open = { name: localName(name), parent: open, attributes: Object.fromEntries(entries), text: '' };
  });
  parser.on('text', (text, decode) => {
    if (open) open.text += decode(decodeAstral(text));
  });
  parser.on('cdata', (text) => {
    if (open) open.text += text;
  });
  parser.on('closeTag', () => {
    if (open) visit(open);
    open = open?.parent;
  });
  if (xml !== '') parser.parse(xml);
}
