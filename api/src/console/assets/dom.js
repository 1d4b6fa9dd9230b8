// Builds and updates elements. Strings always become text nodes or attribute values, never markup.

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | (() => unknown)>} Attributes */

/**
 * Creates an element. `onclick` takes a function; an attribute that is false or null is left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {...(Child | Child[])} children
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.onclick = () => void value();
    else if (value !== false && value != null) element.setAttribute(name, value === true ? '' : String(value));
  }
  const isName = tag === 'h1' || element.matches('.name, .word, .names');
  element.append(...toNodes(isName ? children.flat().flatMap(withBreakPoints) : children));
  return element;
}

/**
 * A browser breaks a line after a hyphen, but not after the other signs that separate the words of a name. A dot between digits is part of a version.
 * @param {Child} child
 * @returns {Child[]}
 */
function withBreakPoints(child) {
  if (typeof child !== 'string') return [child];
  return child.split(/(?<=[_/]|\.(?!\d))(?=\S)/).flatMap((part, index) => (index > 0 ? [document.createElement('wbr'), part] : [part]));
}

/**
 * Creates an element of a chart. Its sizes are attributes, because the Content Security Policy forbids inline styles.
 * @param {'svg' | 'rect' | 'title'} tag
 * @param {Record<string, string | number>} attributes
 * @param {...(Child | Child[])} children
 */
export function svg(tag, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...toNodes(children));
  return element;
}

/** @param {(Child | Child[])[]} children */
function toNodes(children) {
  const present = children.flat().filter((child) => child !== false && child != null);
  return present.map((child) => (child instanceof Node ? child : document.createTextNode(String(child))));
}

/**
 * Makes the children of `parent` equal to `children`. Nodes are reused, so that a refresh keeps the focus, the selection and the scroll
 * position. A node with `data-key` is matched by that key, and any other by its position.
 * @param {Element} parent
 * @param {...(Child | Child[])} children
 */
export function patch(parent, ...children) {
  const wanted = toNodes(children);
  const old = [...parent.childNodes];
  const keyed = new Map(old.filter(keyOf).map((node) => [keyOf(node), node]));
  const unkeyed = old.filter((node) => !keyOf(node));
  const result = wanted.map((node) => {
    const match = keyOf(node) ? keyed.get(keyOf(node)) : unkeyed.shift();
    return match?.nodeName === node.nodeName ? update(match, node) : node;
  });
  const kept = new Set(result);
  for (const node of old) if (!kept.has(node)) node.remove();
  let position = parent.firstChild;
  for (const node of result) {
    if (node === position) position = position.nextSibling;
    else parent.insertBefore(node, position);
  }
}

/** @param {Node} node */
function keyOf(node) {
  return node instanceof HTMLElement ? node.dataset.key : undefined;
}

/**
 * @param {Node} node
 * @param {Node} wanted
 */
function update(node, wanted) {
  if (!(node instanceof Element && wanted instanceof Element)) {
    if (node.nodeValue !== wanted.nodeValue) node.nodeValue = wanted.nodeValue;
    return node;
  }
  // Whether a <details> is open is the user's choice.
  if (node instanceof HTMLDetailsElement) wanted.toggleAttribute('open', node.open);
  for (const name of node.getAttributeNames()) if (!wanted.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  if (node instanceof HTMLElement && wanted instanceof HTMLElement) node.onclick = wanted.onclick;
  patch(node, [...wanted.childNodes]);
  return node;
}
