// A stand-in for a browser's page translator. Like Chrome's, it replaces each text node with nested <font> elements,
// and does so again for text that appears later. It keeps the words, so that tests can read them.

function translatePage() {
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const nodes = [];
  while (walker.nextNode()) nodes.push(walker.currentNode);
  for (const node of nodes) {
    if (!node.data.trim() || node.parentElement.closest('font, script, style, textarea, [translate=no], .notranslate'))
      continue;
    const [outer, inner] = [document.createElement('font'), document.createElement('font')];
    inner.textContent = node.data;
    outer.append(inner);
    node.replaceWith(outer);
  }
}

/** Keeps the page translated until its next load. */
export const translate = (page) =>
  page.evaluate(`{
  ${translatePage}
  translatePage();
  new MutationObserver(translatePage).observe(document.body, { subtree: true, childList: true, characterData: true });
}`);
