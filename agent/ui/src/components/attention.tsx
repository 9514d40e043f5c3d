import { h, type Child } from '../lib/dom'
import { isTeam } from '../live'
import type { Attention } from '../types'
import { Card, href, Loading, State } from './basics'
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
        <p>{a.cause}</p>
        <code>{a.command}</code>
      </div>
    </li>
  )
}
