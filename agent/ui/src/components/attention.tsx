import { get } from '../api'
import { dismissButton } from '../dialogs/dismiss'
import { h, redraw, type Child } from '../lib/dom'
import { relativeTimes } from '../lib/format'
import { isTeam, live } from '../live'
import type { Attention, KeyChange } from '../types'
import { Card, errorMessage, Hosts, href, Loading, State } from './basics'
import { changesView } from './changes'
import type { Pager } from './table'

/** Lists the problems in the order of the API, the worst first. all is undefined while they are loading. */
export function attentionCard(all: Attention[] | undefined, pager: Pager): Child {
  const nothing = isTeam() ? 'Your routes and destinations have no problems.' : 'Nodes, routes and destinations have no problems.'
  const parts = Map.groupBy(all ?? [], (a) => a.partOf)
  const items = pager.select(parts.get(undefined) ?? []).map((a) => item(a, parts.get(a.id) ?? []))
  return (
    <Card title="Needs attention">
      {!all && <Loading />}
      {all?.length === 0 && <p class="padded good">{nothing}</p>}
      {Boolean(all?.length) && [<ul class="problems">{items}</ul>, pager.buttons()]}
    </Card>
  )
}

const maxParts = 20

function title(a: Attention): Child {
  const page = (a.route && href('routes', a.route)) || (a.cluster && href('clusters', a.cluster))
  // An alarm without a title of its own is named by its code, as in "Listener closed: gw3".
  const kind = (a.code ?? 'alarm').replaceAll('_', ' ').replace(/^./, (first) => first.toUpperCase())
  const text = a.code === 'other' ? a.title : a.title.replace(/^Alarm\b/, kind)
  return page ? <a href={page}>{text}</a> : text
}

const sentence = (text: string = ''): Child => <Hosts text={relativeTimes(text, Date.now() + live.clockAheadMs)} />

/** Folds away the parts of a problem, and its own cause if a deeper one is shown. */
function details(a: Attention, parts: Attention[]): Child {
  return (
    <details>
      <summary>Details</summary>
      {a.rootCause && <small class="part">{sentence(a.cause)}</small>}
      {parts.slice(0, maxParts).map((part) => (
        <small class="part">
          {title(part)}: {sentence(part.cause)}
        </small>
      ))}
      {parts.length > maxParts && <small class="part">and {parts.length - maxParts} more</small>}
    </details>
  )
}

function item(a: Attention, parts: Attention[]): Child {
  return (
    <li key={a.id}>
      <State state={a.severity} />
      <div>
        <b>{title(a)}</b>
        <p>{sentence(a.rootCause ?? a.cause)}</p>
        {a.change && (
          <p>
            <a href="#/history" onclick={(event: Event) => toggle(event, a)}>
              {opened?.id === idOf(a) ? 'Hide' : 'Show'} the last change
            </a>
          </p>
        )}
        {opened?.id === idOf(a) && opened.view()}
        <div class="row">
          <code>{a.command}</code>
          {a.dismissible && !isTeam() && dismissButton(a)}
        </div>
        {parts.length > 0 && details(a, parts)}
      </div>
    </li>
  )
}

/** The difference that is shown below a problem. */
let opened: { id: string; view: () => Child } | undefined

const idOf = (a: Attention): string => `${a.change} ${a.title}`

async function toggle(event: Event, a: Attention): Promise<void> {
  event.preventDefault()
  const own = { id: idOf(a), view: (): Child => <Loading /> }
  opened = opened?.id === own.id ? undefined : own
  redraw()
  if (!opened) return
  try {
    own.view = changesView((await get<{ changes: KeyChange[] }>(['diff'], { to: a.change })).changes)
  } catch (error) {
    own.view = () => errorMessage(error)
  }
  redraw()
}
