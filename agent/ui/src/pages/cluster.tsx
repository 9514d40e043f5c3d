import { ApiError, get, getEntry } from '../api'
import { Card, Empty, Heading, Hosts, loadingText, State, Time } from '../components/basics'
import { ClusterTraffic } from '../components/cluster_traffic'
import { Table } from '../components/table'
import { backendHint, drainCommandButton, drainDestinationButton, drainInstanceButton } from '../dialogs/drain'
import { editClusterButton, entryActions } from '../dialogs/edit'
import { maintenanceButton } from '../dialogs/maintenance'
import { h, type Child } from '../lib/dom'
import { count, duration, names, period } from '../lib/format'
import { askedNode, getLive, isDenied, live, type Page } from '../live'
import type { Cluster, Destination, Entry, Instance, Service } from '../types'
import { loadClusters } from './clusters'

export function clusterPage(id: string): Page {
  let cluster: Cluster | undefined
  let entry: Entry | undefined
  let instances: Instance[] = []
  let service: Service | undefined
  let loaded = false
  const table = newTable(({ destination, instance }) => {
    if (instance) return instance.source ? 'Drain it in its source' : drainInstanceButton(instance)
    if (destination && !destination.name && !destination.instance) return backendHint(id)
    if (entry && destination) return drainDestinationButton(entry, destination)
    return cluster?.source === 'static' && destination && drainCommandButton(cluster, destination)
  })
  const traffic = new ClusterTraffic(id)
  return {
    title: `Cluster ${id}`,
    statsQuery: { cluster: id },
    onStats: (stats) => traffic.onStats(stats),
    async load(signal, changed) {
      const canBeStored = !id.includes(':')
      if (changed && canBeStored) entry = await getEntry(`gateway/clusters/${id}`, signal).catch(ignoreDenied)
      if (changed || cluster) cluster = await getLive<Cluster>(['clusters', id], signal).catch(ignoreNotFound)
      if (changed) service = cluster ? undefined : (await loadClusters(signal)).absent?.find((s) => s.id === id)
      instances = (await get<{ instances: Instance[] }>(['instances'], { route: id }, signal)).instances
      if (changed) await traffic.load(signal)
      loaded = true
    },
    view: () => [
      <Heading
        title={`Cluster ${id}`}
        detail={cluster && `Source: ${cluster.discover ?? cluster.source} · Balancing: ${cluster.balancing}`}
      >
        {(cluster || service) && maintenanceButton(id)}
        {entry ? entryActions(entry) : cluster && editClusterButton(cluster)}
      </Heading>,
      cluster?.panic && (
        <p class="notice bad">Too few destinations are healthy, so {askedNode()} sends requests to all of them.</p>
      ),
      breakerNotice(),
      standInNotice(rowsOf(cluster?.destinations ?? [], instances)),
      cluster && traffic.charts(),
      <Card title="Destinations">
        {loaded && !cluster && instances.length === 0 ? (
          <Empty>{service ? `This service is ${service.state}: ${service.why}.` : 'There is no live cluster with this id.'}</Empty>
        ) : (
          table.view(loaded ? rowsOf(cluster?.destinations ?? [], instances) : undefined)
        )}
      </Card>,
      traffic.routesCard(),
      cluster?.queue && (
        <Card title="Queue">
          <div class="padded">{queueState(id, cluster.queue)}</div>
        </Card>
      ),
      cluster?.breaker && (
        <Card title="Circuit breaker">
          <div class="padded">{statesByNode()}</div>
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

function standInNotice(rows: Row[]): Child {
  const used = rows.filter((row) => row.destination?.use === 'yes')
  if (used.length === 0 || !used.every((row) => row.instance?.hostDrained)) return undefined
  const hosts = names([...new Set(used.flatMap((row) => row.instance?.owner ?? []))])
  return <p class="notice warn">Only instances on drained hosts get the requests, so switching off {hosts} would now stop the service.</p>
}

/** A team can own the backends of a route without owning any key of a cluster. */
function ignoreDenied(error: unknown): undefined {
  if (!isDenied(error)) throw error
}

function ignoreNotFound(error: unknown): undefined {
  if (!(error instanceof ApiError && error.status === 404)) throw error
}

function queueState(id: string, queue: NonNullable<Cluster['queue']>): Child {
  if (!live.stats) return <span class="muted">{loadingText()}</span>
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
function statesByNode(address?: string): Child {
  if (!live.stats) return <span class="muted">{loadingText()}</span>
  return live.stats.health
    .filter((s) => s.address === address)
    .map((s) => (
      <div class="node-state">
        <State state={s.condition ?? s.state} /> {names(s.nodes, s.count, s.nodes.length)}
        {s.why && <small>{s.why}</small>}
        {s.condition === 'unknown' && <small>Its last response was {period(s.idleMs ?? 0)} ago.</small>}
      </div>
    ))
}

/** An instance that must get no requests may have no destination. */
type Row = { address: string; destination?: Destination; instance?: Instance }

function rowsOf(destinations: Destination[], instances: Instance[]): Row[] {
  const rest = new Map(instances.map((i) => [i.instance, i]))
  const rows = destinations.map((destination): Row => {
    const instance = rest.get(destination.instance ?? '')
    rest.delete(destination.instance ?? '')
    return { address: destination.address, destination, instance }
  })
  return [...rows, ...[...rest.values()].map((instance) => ({ address: instance.address, instance }))]
}

/** A destination that is out of service is so on all nodes, so they are not listed. */
function stateOf({ address, destination, instance }: Row): Child {
  const declared = instance?.state ?? destination?.status ?? ''
  if (!destination || ['orphaned', 'draining', 'unhealthy'].includes(declared)) {
    const why = instance?.why ?? (declared === 'unhealthy' && 'it reports that it is unhealthy')
    return [<State state={declared === 'healthy' ? 'unused' : declared} />, why && <small>{why}</small>]
  }
  return statesByNode(address)
}

function nameOf({ address, destination, instance: i }: Row): Child {
  const facts = i ? [i.instance, i.version && `version ${i.version}`, i.owner && `at ${i.owner}`, i.source] : [destination?.name]
  return [
    <code><Hosts text={address} /></code>,
    <small>{facts.filter(Boolean).join(' · ')}{i?.since && [' · started ', <Time at={i.since} />]}</small>,
  ]
}

function newTable(action: (row: Row) => Child): Table<Row> {
  return new Table<Row>({
    columns: [
      { title: 'Destination', cell: nameOf },
      { title: 'Weight', cell: (row) => row.destination?.weight ?? '–' },
      { title: 'State', cell: stateOf },
      { title: 'Action', cell: action, optional: true },
    ],
    key: (row) => `${row.address} ${row.instance?.instance}`,
    empty: 'This cluster has no destinations.',
  })
}
