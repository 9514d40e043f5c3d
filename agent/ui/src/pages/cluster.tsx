import { ApiError, get, getEntry } from '../api'
import { Card, Empty, Heading, Hosts, State, Time } from '../components/basics'
import { ClusterTraffic } from '../components/cluster_traffic'
import { Table } from '../components/table'
import { drainCommandButton, drainDestinationButton, drainInstanceButton } from '../dialogs/drain'
import { editClusterButton, entryActions } from '../dialogs/edit'
import { maintenanceButton } from '../dialogs/maintenance'
import { h, type Child } from '../lib/dom'
import { count, duration, names } from '../lib/format'
import { getLive, isTeam, live, type Page } from '../live'
import type { Cluster, Destination, Entry, HealthState, Instance } from '../types'

export function clusterPage(id: string): Page {
  let cluster: Cluster | undefined
  let entry: Entry | undefined
  let instances: Instance[] = []
  let loaded = false
  const destinationTable = newDestinationTable((d) =>
    entry ? drainDestinationButton(entry, d) : cluster?.source === 'static' && drainCommandButton(cluster, d),
  )
  const instanceTable = newInstanceTable()
  const traffic = new ClusterTraffic(id)
  return {
    title: `Cluster ${id}`,
    statsQuery: { cluster: id },
    onStats: (stats) => traffic.onStats(stats),
    async load(signal, changed) {
      const canBeStored = !id.includes(':')
      if (changed && canBeStored) entry = await getEntry(`gateway/clusters/${id}`, signal).catch(ignoreDenied)
      if (changed || cluster) cluster = await getLive<Cluster>(['clusters', id], signal).catch(ignoreNotFound)
      instances = (await get<{ instances: Instance[] }>(['instances'], { route: id }, signal)).instances
      if (changed) await traffic.load(signal)
      loaded = true
    },
    view: () => [
      <Heading
        title={`Cluster ${id}`}
        detail={cluster && `Source: ${cluster.discover ?? cluster.source} · Balancing: ${cluster.balancing}`}
      >
        {cluster && maintenanceButton(id)}
        {entry ? entryActions(entry) : cluster && editClusterButton(cluster)}
      </Heading>,
      cluster?.panic && (
        <p class="notice bad">Too few destinations are healthy, so this node sends requests to all of them.</p>
      ),
      breakerNotice(),
      cluster && traffic.charts(),
      <Card title="Destinations">
        {loaded && !cluster ? (
          <Empty>There is no live cluster with this id.</Empty>
        ) : (
          destinationTable.view(cluster?.destinations)
        )}
      </Card>,
      instances.length > 0 && (
        <Card title={cluster?.discover ? 'Discovered instances' : 'Announced instances'}>
          {instanceTable.view(instances)}
        </Card>
      ),
      traffic.routesCard(),
      cluster?.queue && (
        <Card title="Queue">
          <div class="padded">{queueState(id, cluster.queue)}</div>
        </Card>
      ),
      cluster?.breaker && (
        <Card title="Circuit breaker">
          <div class="padded">{statesByNode(undefined)}</div>
        </Card>
      ),
    ],
  }
}

function breakerNotice(): Child {
  const open = live.stats?.health.find((s) => !s.address && s.state !== 'closed')
  if (!open) return undefined
  const why = open.why ?? 'too many requests have failed'
  return <p class="notice bad">{`The circuit breaker is ${open.state} on ${names(open.nodes, open.count)}: ${why}.`}</p>
}

/** A team can own the backends of a route without owning any key of a cluster. */
function ignoreDenied(error: unknown): undefined {
  if (!(error instanceof ApiError && error.status === 403)) throw error
}

function ignoreNotFound(error: unknown): undefined {
  if (!(error instanceof ApiError && error.status === 404)) throw error
}

function queueState(id: string, queue: NonNullable<Cluster['queue']>): Child {
  if (!live.stats) return <span class="muted">Loading…</span>
  const state = live.stats.queues?.find((q) => q.cluster === id)
  return [
    <div class="node-state">
      {state?.waiting
        ? `${count(state.waiting, 'request')} waiting, the oldest for ${duration(state.waitMs)}`
        : 'No request is waiting'}
      <small>
        Room for {count(queue.size, 'request')} {queue.scope === 'cluster' ? 'of all nodes' : 'on each node'}
        {queue.owner && ` · Owner: ${queue.owner}`}
      </small>
    </div>,
    state?.alone !== undefined && (
      <p class="notice bad">The limits are not exact, because no owner serves {count(state.alone, 'node')}.</p>
    ),
  ]
}

/** Shows which nodes see which state of a destination. Without an address, it shows the circuit breaker. */
function statesByNode(address: string | undefined): Child {
  if (!live.stats) return <span class="muted">Loading…</span>
  return live.stats.health
    .filter((s) => s.address === address)
    .map((s) => (
      <div class="node-state">
        <State state={stateName(s)} /> {names(s.nodes, s.count, s.nodes.length)}
        {s.why && <small>{s.why}</small>}
      </div>
    ))
}

/** Without health checks, only requests show whether a destination works. */
function stateName(s: HealthState): string {
  if (s.serverErrors || s.avoided) return 'failing'
  if (s.state !== 'unknown') return s.state
  return s.answering ? 'answering' : 'no answer yet'
}

function newDestinationTable(action: (d: Destination) => Child): Table<Destination> {
  return new Table<Destination>({
    columns: [
      {
        title: 'Destination',
        cell: (d: Destination): Child => [<code><Hosts text={d.address} /></code>, (d.name ?? d.instance) && <small>{d.name ?? d.instance}</small>],
      },
      {
        title: 'Weight',
        cell: (d) => [d.weight, ' ', d.status && d.status !== 'healthy' && <State state={d.status} />],
      },
      { title: 'Health by node', cell: (d) => statesByNode(d.address) },
      { title: 'Action', cell: action, optional: true },
    ],
    key: (d) => d.address,
    empty: 'This cluster has no destinations.',
  })
}

function newInstanceTable(): Table<Instance> {
  return new Table<Instance>({
    columns: [
      { title: 'Instance', cell: (i) => [<b>{i.instance}</b>, <small><Hosts text={i.address} /></small>] },
      { title: 'State', cell: (i) => [<State state={i.state} />, i.why && <small>{i.why}</small>] },
      { title: 'Version', cell: (i) => i.version ?? '–' },
      { title: 'Owner', cell: (i) => [i.owner || '–', i.source && <small>{i.source}</small>] },
      { title: 'Started', cell: (i) => (i.since ? <Time at={i.since} /> : '–') },
      { title: 'Action', cell: (i) => (i.source ? 'Drain it in its source' : !isTeam() && drainInstanceButton(i)) },
    ],
    key: (i) => i.instance,
    empty: 'No instance is announced.',
  })
}
