import { Badge, Card, Heading, Hosts, Link, State } from '../components/basics'
import { Table } from '../components/table'
import { createButton } from '../dialogs/edit'
import { underMaintenance } from '../dialogs/maintenance'
import { h, type Child } from '../lib/dom'
import { count, duration, names } from '../lib/format'
import { getLive, live, measuredNodes, type Page } from '../live'
import type { Cluster, HealthState, Service } from '../types'

/** The failing destinations and the breakers that are not closed, by cluster. */
let failures = new Map<string, HealthState[]>()
/** The services that have stopped or crashed, by id. */
let absent = new Map<string, Service>()

export const loadClusters = (signal: AbortSignal) => getLive<{ clusters: Cluster[]; absent?: Service[] }>(['clusters'], signal)

const addresses = (c: Cluster): string[] => c.destinations.map((d) => (d.name ? `${d.name} (${d.address})` : d.address))

/** Reports whether the absence of a failure means that there is none. */
const complete = () => live.stats !== undefined && !live.stats.truncated

const table = new Table<Cluster>({
  columns: [
    { title: 'Cluster', cell: (c) => [<Link section="clusters" id={c.id} />, <small>{c.discover ?? c.source}</small>] },
    {
      title: 'Destinations',
      cell: (c) => [count(c.destinations.length, 'destination'), <small><Hosts text={names(addresses(c), undefined, 2)} /></small>],
    },
    { title: 'Balancing', cell: (c) => c.balancing },
    {
      title: 'Health',
      cell: (c) => (
        <div class="row">
          {health(c)}
          {queued(c)}
          {underMaintenance(c.id) && <State state="maintenance" />}
        </div>
      ),
    },
    { title: 'Circuit breaker', cell: breaker },
  ],
  key: (c) => c.id,
  text: (c) => [c.id, c.discover ?? c.source, ...addresses(c)].join(' '),
  empty: 'There are no clusters yet. A route with backends or an announced service adds one.',
})

function health(c: Cluster): Child {
  const selfReported = c.destinations.filter((d) => d.status === 'unhealthy')
  const failing = new Set([...(failures.get(c.id) ?? []), ...selfReported].flatMap((d) => d.address ?? [])).size
  const draining = c.destinations.filter((d) => d.status === 'draining').length
  const service = absent.get(c.id)
  if (c.destinations.length === 0 && service && !underMaintenance(c.id)) return [<State state={service.state} />, <small>{service.why}</small>]
  if (c.destinations.length === 0) return <Badge tone="bad">no destinations</Badge>
  if (draining === c.destinations.length) return <Badge tone="bad">all draining</Badge>
  return [
    failing > 0 ? (
      <Badge tone="bad">
        {failing} of {c.destinations.length} failing
      </Badge>
    ) : (
      // A maintenance keeps away the requests that would show a failure.
      complete() && !underMaintenance(c.id) && !underMaintenance('') && <Badge tone="good">none failing</Badge>
    ),
    draining > 0 && <Badge tone="warn">{draining} draining</Badge>,
  ]
}

function queued(c: Cluster): Child {
  const state = c.queue && live.stats?.queues?.find((q) => q.cluster === c.id && q.waiting > 0)
  return (
    state && (
      <Badge tone="warn">
        {state.waiting} queued, up to {duration(state.waitMs)}
      </Badge>
    )
  )
}

function breaker(c: Cluster): Child {
  if (!c.breaker) return <span class="muted">none</span>
  const states = failures.get(c.id)?.filter((s) => !s.address) ?? []
  if (states.length === 0) return complete() && <State state="closed" />
  return states.map((s) => (
    <div>
      <State state={s.state} /> on {count(s.count, 'node')}
    </div>
  ))
}

export function clustersPage(): Page {
  let clusters: Cluster[] | undefined
  const failingFirst = (a: Cluster, b: Cluster) => Number(failures.has(b.id)) - Number(failures.has(a.id))
  return {
    title: 'Clusters',
    statsQuery: { health: 1 },
    onStats(stats) {
      failures = Map.groupBy(stats.health, (s) => s.cluster)
    },
    async load(signal, changed) {
      if (!changed) return
      const list = await loadClusters(signal)
      absent = new Map(list.absent?.map((s) => [s.id, s]))
      const gone = [...absent.keys()].filter((id) => !list.clusters.some((c) => c.id === id))
      clusters = [...list.clusters, ...gone.map((id) => ({ id, source: 'announced', balancing: '–', destinations: [] }))]
    },
    view: () => [
      <Heading
        title="Clusters"
        detail={clusters && `${count(clusters.length, 'cluster')}, with the failures seen by ${measuredNodes()}`}
      >
        {createButton('cluster')}
      </Heading>,
      <Card title="All clusters" actions={table.pager.input('Filter clusters')}>
        {table.view(clusters?.toSorted(failingFirst))}
      </Card>,
    ],
  }
}
