import { getEntry } from '../api'
import { Card, Empty, Heading, Hosts, Link, State } from '../components/basics'
import { Chart } from '../components/chart'
import { RouteClusters } from '../components/cluster_traffic'
import { explainer } from '../components/explain'
import { RecentFailures } from '../components/failures'
import { ListenersAndPolicies } from '../components/listeners'
import { Metrics, trafficMetrics } from '../components/metrics'
import { Requirements } from '../components/requirements'
import { cacheShares, Table, trafficColumns, type Column } from '../components/table'
import { createButton, entryActions, historyLink } from '../dialogs/edit'
import { purgeButton } from '../dialogs/purge'
import { h, redraw, type Child } from '../lib/dom'
import { count, names, percent, valueText } from '../lib/format'
import { getLive, live, measuredNodes, pollError, type Page } from '../live'
import { noTraffic, routeHistories, RouteRates, Series } from '../series'
import type { Entry, Policy, Requirement, Route, RouteTraffic, Service, Stats } from '../types'

/** This is more than the API ever returns. */
const statsQuery = { routes: 20_000 }

// The charts and the filter are kept while the user visits other pages.
const rates = new RouteRates()
let traffic = new Map<string, RouteTraffic>()
let wantedState = ''

const states = ['failing', 'degraded', 'refusing', 'slow', 'healthy', 'idle', 'maintenance', 'stopped', 'down', 'invalid', 'shadowed', 'disabled']

/** Returns the service that gets the requests of a route, if it has stopped or is down. */
function absentService(r: Route): Service | undefined {
  const isTarget = ({ id }: Service) => r.target === `cluster ${id}` || (r.source === 'announced' && r.id === id)
  return live.status?.services?.find((s) => ['stopped', 'down'].includes(s.state) && isTarget(s))
}

/** A live route has the condition of its recent requests, if the nodes report one. */
function stateOf(r: Route): string {
  if (r.state !== 'live') return r.state
  if (r.maintenance) return 'maintenance'
  const service = absentService(r)
  if (service) return service.state
  if (!live.stats) return pollError() ? 'live' : 'loading'
  const recent = traffic.get(r.id)
  if (recent) return recent.condition ?? 'live'
  return live.stats.truncated ? 'live' : 'idle'
}

const isWanted = (r: Route): boolean => !wantedState || stateOf(r) === wantedState

function stateCell(r: Route): Child {
  const why = r.problem ?? (r.state === 'live' && (absentService(r)?.why ?? traffic.get(r.id)?.why))
  const share = r.hidden ? 0 : (traffic.get(r.id)?.observedShare ?? 0)
  const observed = share > 0 && <small>a requirement would refuse {Math.ceil(100 * share)}%</small>
  return [<State state={stateOf(r)} />, why && <small>{why}</small>, observed, featureList(r)]
}

function stateFilter(): Child {
  const onchange = (event: Event) => {
    wantedState = (event.target as HTMLSelectElement).value
    redraw()
  }
  return (
    <select aria-label="Health" onchange={onchange}>
      <option value="">any health</option>
      {states.map((state) => (
        <option selected={state === wantedState}>{state}</option>
      ))}
    </select>
  )
}

const key = (r: Route) => `${r.id} ${r.source}`

const columns: Column<Route>[] = [
  { title: 'Route', cell: (r) => [<Link section="routes" id={r.id} />, <small>{r.managedBy ?? r.source}</small>] },
  { title: 'Path and host', cell: (r) => [<code><Hosts text={r.path} /></code>, <small><Hosts text={names(r.hosts) || 'any host'} />{r.listeners && `, on ${names(r.listeners)}`}</small>] },
  { title: 'Target', cell: target },
  { title: 'State', cell: stateCell },
]

const table = new Table<Route>({
  columns: [
    ...columns,
    // A hidden route has the id of the route that gets the requests.
    ...trafficColumns((r: Route) => (r.hidden ? undefined : traffic.get(r.id))),
    { title: 'Trend', cell: (r) => !r.hidden && <Chart points={rates.points(r.id)} /> },
  ],
  key,
  text: (r) => [r.id, ...r.hosts, ...(r.listeners ?? []), r.path, r.target, r.managedBy ?? r.source, stateOf(r), ...features(r)].join(' '),
  empty: 'There are no routes yet. Add one with “New route”, or announce a service.',
})

const credentialNames: Record<string, string> = { apiKey: 'API key', forwardAuth: 'auth service', clientCertificate: 'certificate' }
const credentials = (r: Route): string[] => r.requires?.map((name) => credentialNames[name] ?? name) ?? []

function features(r: Route): string[] {
  const limits = r.policies?.map((name) => `limit ${name}`) ?? (r.limited ? ['limit'] : [])
  const requirements = r.requirements?.map((id) => `requirement ${id}`) ?? []
  const guards = r.protectedBy ? [`protected by ${r.protectedBy.join(', ')}`] : []
  return [...credentials(r), ...guards, ...requirements, ...limits, ...(r.cache ? ['cache'] : [])]
}

/** The features have no column of their own, because the table is already as wide as a laptop's screen. */
function featureList(r: Route): Child {
  const text = features(r).join(' · ')
  return text && <small><b>{text}</b></small>
}

function target(r: Route): Child {
  const [kind = '', id] = r.target.split(' ')
  const rest = r.target.slice(kind.length + 1)
  if (kind === 'split') return shares(rest)
  if (kind === 'cluster' && id) return [<Link section="clusters" id={id} />, <small>cluster</small>]
  if (kind.includes('://') && !r.hidden && r.state !== 'disabled')
    return [<Link section="clusters" id={r.id} />, <small><Hosts text={names(kind.split(','))} /></small>]
  return kind in targetPhrases ? `${targetPhrases[kind]} ${rest}` : names(r.target.split(','))
}

const targetPhrases: Record<string, string> = { redirect: 'redirects to', respond: 'responds with', files: 'serves' }

/** Shows weights such as "a 4,b 1" as percentages. */
function shares(weights: string): Child {
  const parts = weights.split(',').map((part) => part.split(' '))
  const total = parts.reduce((sum, [, weight]) => sum + Number(weight), 0)
  return parts.map(([id = '', weight]) => (
    <div>
      {percent(Number(weight) / (total || 1))} to <Link section="clusters" id={id} />
    </div>
  ))
}

function onStats(stats: Stats): void {
  traffic = new Map(stats.routes.map((route) => [route.id, route]))
  rates.add(stats)
}

const loadRoutes = (signal: AbortSignal) => getLive<{ routes: Route[]; policies?: Policy[]; requirements?: Requirement[] }>(['routes'], signal)

export function routesPage(): Page {
  let routes: Route[] | undefined
  const explain = explainer()
  const shared = new ListenersAndPolicies()
  const requirements = new Requirements()
  traffic = new Map()
  return {
    title: 'Routes',
    statsQuery,
    onStats,
    async load(signal, changed) {
      await explain.load(signal)
      if (!changed) return
      const list = await loadRoutes(signal)
      routes = list.routes
      shared.set(routes, list.policies ?? [])
      requirements.set(routes, list.requirements ?? [])
    },
    view: () => [
      <Heading title="Routes" detail={routes && `${count(routes.length, 'route')}, with the traffic of ${measuredNodes()}`}>
        {routes?.some((route) => route.cache) && purgeButton()}
        {createButton('route')}
      </Heading>,
      explain.view(),
      <Card title="All routes" actions={[stateFilter(), table.pager.input('Filter routes')]}>
        {wantedState && routes && !routes.some(isWanted) ? <Empty>No route is {wantedState}.</Empty> : table.view(routes?.filter(isWanted))}
      </Card>,
      requirements.view(),
      shared.view(),
    ],
  }
}

export function routePage(id: string): Page {
  let routes: Route[] | undefined
  let entry: Entry | undefined
  const series = new Series()
  const metrics = new Metrics(series, trafficMetrics)
  const clusters = new RouteClusters()
  const failures = new RecentFailures(id)
  const sources = new Table<Route>({
    columns: [...columns, { title: 'Cache', optional: true, cell: (r) => !r.hidden && cacheShares(traffic.get(id)) }],
    key,
    empty: 'This route does not exist.',
  })
  const generated = () => {
    const owner = routes?.find((route) => route.managedBy)?.managedBy
    return owner && `This route is generated from ${owner}. Change it in Kubernetes.`
  }
  const readOnly = () =>
    !entry && Boolean(routes?.length) && 'This route comes from a file or an announcement. Change it there.'
  return {
    title: `Route ${id}`,
    statsQuery: { ...statsQuery, route: id },
    onStats(stats) {
      onStats(stats)
      const history = routeHistories(stats).get(id)
      if (history) series.setHistory(history, stats.nodes)
      if (traffic.has(id) || !stats.truncated) series.add(traffic.get(id) ?? noTraffic)
    },
    async load(signal, changed) {
      void failures.load(signal)
      if (!changed) return
      entry = await getEntry(`gateway/routes/${id}`, signal)
      routes = (await loadRoutes(signal)).routes.filter((route) => route.id === id)
      await metrics.load(signal)
    },
    view: () => [
      <Heading title={`Route ${id}`} detail={generated() ?? entry?.key ?? readOnly()}>
        {routes?.some((route) => route.cache) && purgeButton(id)}
        {entry && !generated() && entryActions(entry)}
        {!entry && routes?.length === 0 && historyLink(`gateway/routes/${id}`)}
      </Heading>,
      <Card title="Live state">{sources.view(routes)}</Card>,
      clusters.view(routes?.find((route) => !route.hidden && route.state !== 'disabled')),
      metrics.view(),
      failures.view(),
      entry && (
        <Card title="Configuration">
          <pre class="padded">{valueText(entry)}</pre>
        </Card>
      ),
    ],
  }
}
