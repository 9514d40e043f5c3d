// This file shows all that agent routes explain prints.
import { h, type Child } from '../lib/dom'
import { count, duration, percent, relative } from '../lib/format'
import { askedNode } from '../live'
import type { Destination, Explanation, Failure, Forward, Maintenance } from '../types'
import { Link, State } from './basics'

type Part = string | false | 0 | undefined

const joined = (...parts: Part[]): string => parts.filter(Boolean).join(', ')

const fact = (name: string, text: Part): Child => Boolean(text) && <small>{`${name}: ${text}`}</small>

/** elsewhere is a recent failure of the route on any node. */
export function explanation(e: Explanation, elsewhere?: Failure): Child {
  const { steps = [], split = [], near = [] } = e
  const needsClient = !e.client && steps.some((s) => s.note?.includes("depends on the client's address"))
  const weights = split.reduce((sum, part) => sum + part.weight, 0)
  return [
    <p>
      <b>{outcome(e)}</b>
      <small>{e.detail}</small>
      {fact('Setting', e.setting)}
      {fact(`${e.method} ${e.path}, ${e.host ? `host ${e.host}` : 'any host'}`, taker(e))}
      {fact('Matched as', e.match !== e.path && e.match)}
      {fact('Listener', e.listener)}
      {fact('Closed', e.closed)}
      {fact('Canary', e.canary)}
      {e.recent && [fact('Such a request has failed', failure(e.recent)), fact('Setting', e.recent.setting)]}
      {elsewhere && fact(`A request of this route has failed on node ${elsewhere.node}`, failure(elsewhere))}
      {e.maintenance?.map(maintenance)}
      {steps.map((s) => fact(`Step ${s.name}`, joined(s.custom && (s.refuses ? 'refused' : 'reached'), s.note)))}
      {e.unreachedSteps?.map((name) => fact(`Step ${name}`, 'not reached'))}
    </p>,
    needsClient && <p class="notice warn">Some clients get 403 instead. Give the client’s address to see whether it is admitted.</p>,
    split.map((part) => (
      <div class="row">
        {percent(part.weight / (weights || 1))} to <Link section="clusters" id={part.cluster} />
        <span class="muted">
          {joined(part.chosen && 'chosen this time', part.conditional && 'by header or cookie', part.code && `fails with ${part.code}`, part.maintenance && 'under maintenance')}
        </span>
      </div>
    )),
    e.candidates.map((c) => (
      <div class="row">
        <State state={c.state} />
        <Link section="routes" id={c.id} />
        <code>
          {c.host}
          {c.path}
        </code>
        <span class="muted">{joined(c.why, `order ${c.order}`, c.managedBy ?? c.source)}</span>
      </div>
    )),
    near.map((n) => (
      <div class="row">
        Nearest route: <Link section="routes" id={n.route} />
        <span class="muted">{n.reason}</span>
      </div>
    )),
    e.forward && forwarded(e.forward),
  ]
}

function outcome({ forward, status, code = '', split = [] }: Explanation): Child {
  if (status || !forward) return `The gateway responds ${status ? `with ${status} ${code}` : 'itself'}`
  const receiver = split.length > 1 ? `One of ${split.length} clusters` : ['Cluster ', <Link section="clusters" id={forward.cluster} />]
  return [receiver, ' gets ', <code>{`${forward.method} ${forward.target}`}</code>]
}

function taker({ answeredBy, route, managedBy }: Explanation): string {
  if (answeredBy) return `answered by the gateway (${answeredBy})`
  return route ? `taken by route ${route}${managedBy ? ` of ${managedBy}` : ''}` : 'taken by no route'
}

const failure = (f: Failure): string => joined(relative(f.at), `status ${f.status}`, f.grpcStatus && `gRPC ${f.grpcStatus}`, f.code, f.cause ?? f.observed)

function maintenance(m: Maintenance): Child {
  const time = m.state === 'planned' ? `begins ${relative(m.from ?? m.since)}` : `began ${relative(m.since)}`
  const end = m.until ? `ends ${relative(m.until)}` : 'has no end time'
  const text = joined(m.scope === 'node' && `only on ${askedNode()}`, m.allowReads && 'except reads', time, m.by && `by ${m.by}`, end, m.reason)
  return fact(`Maintenance of ${m.cluster || 'the whole gateway'}`, text)
}

function forwarded(f: Forward): Child {
  const { endpoint: e, adaptive: a, breaker: b, retry: r } = f
  const claims = e?.claims?.map((c) => [`claim ${c.type}`, c.value ?? c.allowedValues?.join(' or ')].filter(Boolean).join('=')) ?? []
  return (
    <p>
      {fact('Forwarded', `${f.method} ${f.target}`)}
      {fact('Host', f.host)}
      {f.fields?.map((field) => fact('Header', field))}
      {fact('Cluster', joined(f.cluster, f.balancing, f.panic && 'in panic: all destinations get requests'))}
      {fact('Version', f.version)}
      {e && fact('Endpoint', joined(e.name, e.timeoutMs && `timeout ${duration(e.timeoutMs)}`, e.requireAuth && 'needs a token', ...claims))}
      {a && fact('Concurrency', joined(a.limit ? `limit ${a.limit}` : 'no limit at present', `${a.waiting} waiting`, a.baselineMs && `latency without load ${duration(a.baselineMs)}`))}
      {b && fact('Circuit breaker', breaker(b))}
      {r && fact('Retry', joined(r.attempts ? `up to ${count(r.attempts, 'more attempt')} of ${joined(...r.methods)}, after ${joined(...r.on)}` : 'none', `from ${r.origin}`))}
      {f.destinations?.map((d) => fact(`Destination ${d.address}`, destination(d, d.address === f.chosen)))}
    </p>
  )
}

const breaker = (b: NonNullable<Forward['breaker']>): string =>
  joined(
    b.state,
    `${b.failures} of ${count(b.successes + b.failures, 'call')} failed`,
    b.openForMs && `open for another ${duration(b.openForMs)}`,
    b.openElsewhere && `open on ${count(b.openElsewhere, 'other node')}`,
    b.hinted && b.state === 'closed' && 'so three failures in a row open it here',
    b.openedEarly && 'opened early because of hints from other nodes',
  )

const uses: Record<string, string> = { yes: 'in use', last: 'used last', no: 'not used' }

const destination = (d: Destination, isNext: boolean): string =>
  joined(
    isNext ? 'next' : uses[d.use],
    `weight ${d.weight}`,
    `${d.inFlight} in flight`,
    `health ${d.health}`,
    d.status && `status ${d.status}`,
    d.orphaned && 'its node can’t be reached',
    d.version && `version ${d.version}`,
    d.region && `in ${d.region}`,
    d.why,
    d.avoided && `it gets fewer requests: ${d.avoided}`,
    d.failure?.inARow && `the last attempt failed ${relative(d.failure.at)}: ${d.failure.cause}`,
    d.serverErrors && `${count(d.serverErrors, 'response')} in a row with a 5xx status`,
  )
