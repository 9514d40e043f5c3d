import { get, type Query } from '../api'
import { h, onSubmit, redraw, type Child, type Fields } from '../lib/dom'
import { live } from '../live'
import type { Explanation, Failure, Failures } from '../types'
import { Card, errorMessage } from './basics'
import { explanation } from './explanation'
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

/** Returns a failure of the route on any node within a minute. The explanation has only what one node has seen. */
async function lastFailure(e: Explanation, signal?: AbortSignal): Promise<Failure | undefined> {
  if (!e.forward || e.status || e.recent) return undefined
  const { requests } = await get<Failures>(['failures'], { route: e.route, status: '5xx', limit: 1 }, signal)
  return requests.find((f) => Date.now() + live.clockAheadMs - Date.parse(f.at) < 60_000)
}

/** Returns a view that explains how a request would be routed, and a function that keeps its answer current. */
export function explainer(): { view(): Child; load(signal: AbortSignal): Promise<void> } {
  let question: Query | undefined
  let result: Child
  async function load(signal?: AbortSignal): Promise<void> {
    const asked = question
    if (!asked) return
    const query = { ...asked, node: live.gatewayNode }
    const answer = await get<Explanation>(['routes', 'explain'], query, signal)
      .then(async (e) => explanation(e, await lastFailure(e, signal)))
      .catch(errorMessage)
    if (asked === question && !signal?.aborted) result = answer
  }
  async function explain(field: Fields) {
    const listener = field('listener') || listenerAt(field('url'))
    question = { method: field('method'), url: field('url'), header: field('header'), client: field('client'), listener }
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
        <input name="client" aria-label="Client’s address" placeholder="Client IP (optional)" size="16" spellcheck="false" />
        {listenerSelect()}
        <button>Explain</button>
      </form>
      <div aria-live="polite">{result && <div class="padded stack divided">{result}</div>}</div>
    </Card>
  )
  return { view, load }
}
