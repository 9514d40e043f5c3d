import { get, type Query } from '../api'
import { h, onSubmit, redraw, type Child, type Fields } from '../lib/dom'
import { live } from '../live'
import type { Explanation } from '../types'
import { Card, errorMessage, Link, State } from './basics'
import { listeners, namedListeners } from './listeners'

const methods = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'HEAD', 'OPTIONS']

/** Returns the named listener that has the port of a URL, if there is one. */
function listenerAt(url: string): string | undefined {
  const parsed = URL.parse(/^\/|^\w+:\//.test(url) ? url : `http://${url}`)
  const port = parsed && (parsed.port || (parsed.protocol.match(/^(https|wss):/) ? '443' : '80'))
  return namedListeners().find((l) => port && l.address?.endsWith(`:${port}`))?.name
}

function listenerSelect(): Child {
  return (
    namedListeners().length > 0 && (
      <select name="listener" aria-label="Listener">
        <option value="">Listener by the URL</option>
        {listeners().map((l) => (
          <option>{l.name}</option>
        ))}
      </select>
    )
  )
}

/** Returns a view that explains how a request would be routed, and a function that keeps its answer current. */
export function explainer(): { view(): Child; load(signal: AbortSignal): Promise<void> } {
  let question: Query | undefined
  let result: Child
  async function load(signal?: AbortSignal): Promise<void> {
    const asked = question
    if (!asked) return
    const query = { ...asked, node: live.gatewayNode }
    const answer = await get<Explanation>(['routes', 'explain'], query, signal).then(explanation, errorMessage)
    if (asked === question && !signal?.aborted) result = answer
  }
  async function explain(field: Fields) {
    const listener = field('listener') || listenerAt(field('url'))
    question = { method: field('method'), url: field('url'), header: field('header'), listener }
    await load()
    redraw()
  }
  const view = () => (
    <Card title="Explain a URL">
      <form class="row padded" onsubmit={onSubmit(explain)}>
        <select name="method" aria-label="Method">
          {methods.map((method) => (
            <option>{method}</option>
          ))}
        </select>
        <input
          name="url"
          class="grow"
          aria-label="URL"
          placeholder="https://shop.example.com/cart"
          required
          spellcheck="false"
        />
        <input name="header" aria-label="Header" placeholder="Header: value (optional)" spellcheck="false" />
        {listenerSelect()}
        <button>Explain</button>
      </form>
      <div aria-live="polite">{result && <div class="padded stack divided">{result}</div>}</div>
    </Card>
  )
  return { view, load }
}

function explanation(e: Explanation): Child {
  const { forward, status, code, detail, setting, canary, candidates, near = [], listener } = e
  return [
    <p>
      {forward && !status && (
        <b>
          Cluster <Link section="clusters" id={forward.cluster} /> gets{' '}
          <code>
            {forward.method} {forward.target}
          </code>
        </b>
      )}
      {(status || !forward) && <b>The gateway responds {status ? `with ${status} ${code ?? ''}` : 'itself'}</b>}
      <small>{detail}</small>
      {listener && <small>Listener: {listener}</small>}
      {setting && <small>Setting: {setting}</small>}
      {canary && <small>Canary: {canary}</small>}
    </p>,
    candidates.map((c) => (
      <div class="row">
        <State state={c.state} />
        <Link section="routes" id={c.id} />
        <code>
          {c.host}
          {c.path}
        </code>
        <span class="muted">{c.why}</span>
      </div>
    )),
    near.map((n) => (
      <div class="row">
        Nearest route: <Link section="routes" id={n.route} />
        <span class="muted">{n.reason}</span>
      </div>
    )),
  ]
}
