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

const maxParts = 4

function title(a: Attention): Child {
  const page = (a.route && href('routes', a.route)) || (a.cluster && href('clusters', a.cluster))
  return page ? <a href={page}>{a.title}</a> : a.title
}

const cause = (a: Attention): Child => <Hosts text={relativeTimes(a.cause ?? '', Date.now() + live.clockAheadMs)} />

function item(a: Attention, allParts: Attention[]): Child {
  const parts = allParts.filter((part) => `${part.title}: ${part.cause}` !== a.rootCause)
  return (
    <li key={a.id}>
      <State state={a.severity} />
      <div>
        <b>{a.rootCause ? <Hosts text={a.rootCause} /> : title(a)}</b>
        <p>
          {a.rootCause && [title(a), ': ']}
          {cause(a)}
        </p>
        {parts.slice(0, maxParts).map((part) => (
          <small class="part">
            {title(part)}: {cause(part)}
          </small>
        ))}
        {parts.length > maxParts && <small class="part">and {parts.length - maxParts} more</small>}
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
