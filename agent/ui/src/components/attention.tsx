import { get } from '../api'
import { h, redraw, type Child } from '../lib/dom'
import { isTeam } from '../live'
import type { Attention, KeyChange } from '../types'
import { Card, errorMessage, Hosts, href, Loading, State } from './basics'
import { changesView } from './changes'
import type { Pager } from './table'

/** Lists the problems in the order of the API, the worst first. all is undefined while they are loading. */
export function attentionCard(all: Attention[] | undefined, pager: Pager): Child {
  const nothing = isTeam() ? 'Your routes and destinations have no problems.' : 'Nodes, routes and destinations have no problems.'
  return (
    <Card title="Needs attention">
      {!all && <Loading />}
      {all?.length === 0 && <p class="padded good">{nothing}</p>}
      {Boolean(all?.length) && [<ul class="problems">{pager.select(all ?? []).map(item)}</ul>, pager.buttons()]}
    </Card>
  )
}

function item(a: Attention): Child {
  const page = (a.route && href('routes', a.route)) || (a.cluster && href('clusters', a.cluster))
  return (
    <li>
      <State state={a.severity} />
      <div>
        <b>{page ? <a href={page}>{a.title}</a> : a.title}</b>
        <p>
          <Hosts text={a.cause ?? ''} />
        </p>
        {a.change && (
          <p>
            <a href="#/history" onclick={(event: Event) => toggle(event, a)}>
              {opened?.id === idOf(a) ? 'Hide' : 'Show'} the last change
            </a>
          </p>
        )}
        {opened?.id === idOf(a) && opened.view()}
        <code>{a.command}</code>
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
