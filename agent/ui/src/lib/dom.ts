// This file renders JSX. It updates elements in place, so a refresh keeps the focus, selections and typed text.
// Strings always become text nodes, and are never parsed as HTML.

export type Child = View | string | number | false | undefined | Child[]

interface View {
  tag: string
  attributes: Attributes
  children: Child[]
}

type Handler = (event: Event) => void

interface Attributes {
  /** Identifies an element among its siblings. Without a key, its position does. */
  key?: string
  onclick?: Handler
  oninput?: Handler
  onsubmit?: Handler
  [name: string]: Child | true | Handler
}

declare global {
  namespace JSX {
    type Element = View
    type IntrinsicElements = Record<keyof HTMLElementTagNameMap | keyof SVGElementTagNameMap, Attributes>
    interface ElementChildrenAttribute {
      children: unknown
    }
  }
}

/** The compiler turns each JSX element into a call of h. */
export function h(tag: string | ((props: object) => View), attributes: Attributes | null, ...children: Child[]): View {
  return typeof tag === 'string' ? { tag, attributes: attributes ?? {}, children } : tag({ ...attributes, children })
}

const renderedChildren = new WeakMap<Element, Map<string, ChildNode>>()
const renderedAttributes = new WeakMap<Element, Attributes>()

/** Makes the content of parent match children. */
export function render(parent: Element, children: Child[]): void {
  const before = renderedChildren.get(parent)
  const after = new Map<string, ChildNode>()
  for (const [key, child] of flatten(children, '')) {
    const unique = after.has(key) ? `${key}#${after.size}` : key
    const shown = typeof child === 'string' && parent.localName !== 'textarea' ? visible(child) : child
    after.set(unique, update(before?.get(unique) ?? create(parent, child), shown))
  }
  for (const [key, node] of before ?? []) {
    if (!after.has(key)) node.remove()
  }
  let next = parent.firstChild
  for (const node of after.values()) {
    if (node === next) next = node.nextSibling
    else parent.insertBefore(node, next)
  }
  renderedChildren.set(parent, after)
}

function* flatten(children: Child[], path: string): Generator<[string, View | string]> {
  for (const [i, child] of children.entries()) {
    if (Array.isArray(child)) yield* flatten(child, `${path}${i}/`)
    else if (typeof child === 'object') yield [`${path}${child.tag}:${child.attributes.key ?? i}`, child]
    else if (child || child === 0) yield [`${path}${i}`, String(child)]
  }
}

/** Shows control characters as escapes, so that text from a service can't reorder or hide what is around it. */
const visible = (text: string): string =>
  text.replace(/(?![\t\n])[\p{Cc}\p{Bidi_Control}]/gu, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`)

function create(parent: Element, child: View | string): ChildNode {
  if (typeof child === 'string') return new Text()
  return document.createElementNS(child.tag === 'svg' ? 'http://www.w3.org/2000/svg' : parent.namespaceURI, child.tag)
}

function update(node: ChildNode, child: View | string): ChildNode {
  if (typeof child === 'string') {
    if (node.nodeValue !== child) node.nodeValue = child
  } else if (node instanceof Element) {
    setAttributes(node, child.attributes)
    render(node, child.children)
  }
  return node
}

function setAttributes(element: Element, attributes: Attributes): void {
  const before = renderedAttributes.get(element) ?? {}
  for (const name of Object.keys({ ...before, ...attributes })) {
    const value = attributes[name]
    if (name === 'key' || value === before[name]) continue
    if (name.startsWith('on')) Reflect.set(element, name, value)
    else if (value === undefined || value === false) element.removeAttribute(name)
    else element.setAttribute(name, value === true ? '' : String(value))
  }
  renderedAttributes.set(element, attributes)
}

/** Focuses an element. If it is gone, the one with the same data-focus takes over, or else the page. */
export function restoreFocus(element: HTMLElement): void {
  const successor = document.querySelector<HTMLElement>(`[data-focus="${CSS.escape(element.dataset.focus ?? '')}"]`)
  const next = element.isConnected ? element : (successor ?? document.querySelector('main'))
  next?.focus({ preventScroll: true })
}

/** Renders the application again. Call it after each change of state. */
export const redraw = (): void => void document.dispatchEvent(new Event('redraw'))

/** Returns the text in the form field with this name. It is trimmed, except in a text area, where indents and lines count. */
export type Fields = (name: string) => string

/** Returns a handler for the submit event of a form. */
export function onSubmit(submit: (field: Fields) => void): Handler {
  return (event) => {
    event.preventDefault()
    const form = event.target as HTMLFormElement
    const data = new FormData(form)
    submit((name) => {
      const text = String(data.get(name) ?? '')
      return form.elements.namedItem(name) instanceof HTMLTextAreaElement ? text : text.trim()
    })
  }
}
