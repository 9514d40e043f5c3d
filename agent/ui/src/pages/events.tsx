import { get } from '../api'
import { Badge, Card, Heading, Link, Time } from '../components/basics'
import { Table } from '../components/table'
import { h, type Child } from '../lib/dom'
import { count } from '../lib/format'
import type { Page } from '../live'
import type { ClusterEvent } from '../types'

export function eventsPage(): Page {
  let events: ClusterEvent[] | undefined
  let open = new Set<string>()
  const table = new Table<ClusterEvent>({
    columns: [
      { title: 'Time', cell: (e) => <Time at={e.time} /> },
      { title: 'Kind', cell: (e) => [<code>{e.kind}</code>, ' ', open.has(e.id) && <Badge tone={['node.drained', 'maintenance.began'].includes(e.kind) ? 'warn' : 'bad'}>open</Badge>] },
      { title: 'Event', cell: (e) => <span class="prose">{e.text}</span> },
      { title: 'Page', cell: subjectLink, optional: true },
    ],
    key: (e) => e.id,
    text: (e) => `${e.kind} ${e.text} ${open.has(e.id) ? 'open' : ''}`,
    empty: 'There are no events yet.',
  })
  return {
    title: 'Events',
    async load(signal) {
      const list = await get<{ events: ClusterEvent[] | null; open: string[] | null }>(['events'], {}, signal)
      open = new Set(list.open)
      events = (list.events ?? []).toReversed().toSorted((a, b) => Number(open.has(b.id)) - Number(open.has(a.id)))
    },
    view: () => [
      <Heading title="Events" detail={events && `${count(open.size, 'open problem')}, and then the newest events`} />,
      <Card title="Recent events" actions={table.pager.input('Filter events')}>
        {table.view(events)}
      </Card>,
    ],
  }
}

function subjectLink({ subject }: ClusterEvent): Child {
  if (subject.route) return <Link section="routes" id={subject.route} />
  return subject.cluster && <Link section="clusters" id={subject.cluster} />
}
